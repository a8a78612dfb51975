// Run an OpenFn job: `node --experimental-vm-modules openfn_run.mjs MODULES JOB.js JOB.json`.
import { readFileSync } from "node:fs";
import { pathToFileURL } from "node:url";

const [modules, source, job] = process.argv.slice(2);
const { default: run } = await import(pathToFileURL(`${modules}/@openfn/runtime/dist/index.js`));
const adaptor = { path: `${modules}/@openfn/language-http`, version: "7.2.10" };
const state = { configuration: {}, job: JSON.parse(readFileSync(job, "utf8")) };
const result = await run(readFileSync(source, "utf8"), state, {
  linker: { modules: { "@openfn/language-http": adaptor } },
  defaultRunTimeoutMs: 600_000,
});
if (result.errors) {
  console.error(JSON.stringify(result.errors).slice(0, 2000));
  process.exit(1);
}
