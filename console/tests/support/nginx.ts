import { rmSync, writeFileSync } from "node:fs";

import { http, temporaryFolder } from "./cluster";
import { eventually, freePorts, Process } from "./process";

/** Runs nginx with only `proxy_pass` to the origin of `url`. `body` is given that URL as nginx serves it. */
export async function withNginx(url: string, body: (url: string) => Promise<void>): Promise<void> {
  const { origin } = new URL(url);
  const [port = 0] = await freePorts(1);
  const folder = temporaryFolder();
  const paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((kind) => `${kind}_temp_path temp;`);
  writeFileSync(
    `${folder}/config`,
    `daemon off; master_process off; pid pid; events {} http { access_log off; ${paths.join(" ")} ` +
      `server { listen 127.0.0.1:${port}; location / { proxy_pass ${origin}; ` +
      // Browsers send this header only to https and to loopback, so most proxies without TLS never get it.
      `proxy_set_header Sec-Fetch-Site ""; } } }`,
  );
  const nginx = new Process(["/usr/sbin/nginx", "-e", "stderr", "-p", folder, "-c", "config"]);
  try {
    const proxied = url.replace(origin, `http://127.0.0.1:${port}`);
    await eventually(() => http(proxied));
    await body(proxied);
  } finally {
    await nginx.stop();
    rmSync(folder, { recursive: true });
  }
}
