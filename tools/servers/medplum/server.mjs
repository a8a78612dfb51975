// A FHIR R4 server based on Medplum's router and in-memory repository. It listens on the loopback port given as its argument.
// The router does not set the status code, ETag or Location, so this script does.
import { createServer } from 'node:http';

globalThis.WebSocket ??= class {}; // @medplum/core refers to it on import, but Node.js before 22 does not have it
const { indexSearchParameterBundle, indexStructureDefinitionBundle } = await import('@medplum/core');
const { readJson, SEARCH_PARAMETER_BUNDLE_FILES } = await import('@medplum/definitions');
const { FhirRouter, MemoryRepository } = await import('@medplum/fhir-router');

const STATUSES = {
  ok: 200, created: 201, accepted: 202, 'not-modified': 304, forbidden: 403, 'not-found': 404,
  conflict: 409, gone: 410, deleted: 410, 'multiple-matches': 412, 'precondition-failed': 412,
};

for (const name of ['profiles-types', 'profiles-resources']) {
  indexStructureDefinitionBundle(readJson(`fhir/r4/${name}.json`));
}
for (const name of SEARCH_PARAMETER_BUNDLE_FILES) indexSearchParameterBundle(readJson(name));
const router = new FhirRouter();
const repository = new MemoryRepository();

async function readBody(request) {
  const chunks = [];
  for await (const chunk of request) chunks.push(chunk);
  const text = Buffer.concat(chunks).toString('utf8');
  if (!text) return undefined;
  const isForm = request.headers['content-type']?.startsWith('application/x-www-form-urlencoded');
  return isForm ? Object.fromEntries(new URLSearchParams(text)) : JSON.parse(text);
}

function statusOf(outcome) {
  return STATUSES[outcome.id] ?? (outcome.issue?.[0]?.code === 'informational' ? 200 : 400);
}

async function handle(request) {
  const url = request.url.replace(/^\/fhir/, '') || '/';
  try {
    const body = await readBody(request);
    const { method, headers } = request;
    const call = { method, url, pathname: '', params: {}, query: {}, headers, body };
    const [outcome, resource] = await router.handleRequest(call, repository);
    return [statusOf(outcome), resource ?? outcome];
  } catch (error) {
    const issue = [{ severity: 'error', code: 'exception', diagnostics: String(error) }];
    return [500, { resourceType: 'OperationOutcome', issue }];
  }
}

createServer(async (request, response) => {
  const [status, resource] = await handle(request);
  const headers = { 'Content-Type': 'application/fhir+json' };
  if (resource.meta?.versionId) {
    headers.ETag = `W/"${resource.meta.versionId}"`;
    headers['Last-Modified'] = new Date(resource.meta.lastUpdated).toUTCString();
  }
  if (status === 201) headers.Location = `/fhir/${resource.resourceType}/${resource.id}`;
  response.writeHead(status, headers);
  response.end(JSON.stringify(resource));
}).listen(Number(process.argv[2]), '127.0.0.1');
