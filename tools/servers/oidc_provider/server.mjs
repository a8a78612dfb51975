// A gateway to ESIA on oidc-provider. `sub` is a row number, and only UserInfo describes the person.
//
//   node server.mjs PORT
//   PUT /accounts/LOGIN    store the JSON body as the account's `info` claim; any password is accepted
//
// The library's own pages load fonts from the internet, so each one is replaced.
import { json, text } from "node:stream/consumers";
import Provider from "oidc-provider";

const port = Number(process.argv[2]);
const children = ["kid_fullname", "kid_birthdate", "kid_gender", "kid_snils", "kid_medical_doc"];
const accounts = [];
const page = (body) => `<!doctype html><title>Gateway</title><link rel="icon" href="data:,">${body}`;

const provider = new Provider(`http://127.0.0.1:${port}`, {
  clients: [
    {
      client_id: "medmost",
      client_secret: "test-only",
      application_type: "native", // accepts any port of a loopback address
      redirect_uris: ["http://127.0.0.1/link/esia"],
      post_logout_redirect_uris: ["http://127.0.0.1/link"],
    },
  ],
  scopes: ["openid", "birthdate", "gender", "snils", "medical_doc", ...children],
  claims: { openid: ["sub"], fullname: ["info"] },
  extraParams: ["provider"],
  pkce: { required: () => true },
  findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, info: accounts[sub].info }) }),
  renderError: (ctx, { error }) => (ctx.body = page(error)),
  features: {
    devInteractions: { enabled: false },
    rpInitiatedLogout: {
      logoutSource: (ctx, form) =>
        (ctx.body = page(`${form}<button form="op.logoutForm" name="logout" value="yes">Logout</button>`)),
      postLogoutSuccessSource: (ctx) => (ctx.body = page("Logged out")),
    },
  },
});

async function signIn(ctx) {
  const { params, prompt, session } = await provider.interactionDetails(ctx.req, ctx.res);
  if (params.provider !== "esia_oauth") ctx.throw(400, "the parameter provider must select ESIA");
  const login = ctx.method === "POST" && new URLSearchParams(await text(ctx.req)).get("username");
  const signedIn = prompt.name === "login" ? undefined : session?.accountId;
  const accountId = signedIn ?? String(accounts.findLastIndex((account) => account.login === login));
  if (!accounts[accountId]) {
    ctx.body = page(`<form method="post"><input name="username"><input name="password" type="password">
      <button>Sign In</button></form>`);
    return;
  }
  const grant = new provider.Grant({ accountId, clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  const result = { login: { accountId }, consent: { grantId: await grant.save() } };
  ctx.status = 303;
  ctx.redirect(await provider.interactionResult(ctx.req, ctx.res, result));
}

provider.use(async (ctx, next) => {
  const [, section, login] = ctx.path.split("/");
  if (section === "accounts" && ctx.method === "PUT") {
    accounts.push({ login, info: await json(ctx.req) });
    ctx.status = 204;
  } else if (section === "interaction") await signIn(ctx);
  else await next();
});
provider.listen(port, "127.0.0.1");
