import { type FormEvent, useState } from "react";

import type { ApiError } from "../api/error";
import { logIn, logOut, session } from "../api/session";
import { useAction } from "../lib/load";
import { useStore } from "../lib/store";
import { Dialog } from "../ui/dialog";
import { Notice, sentence } from "../ui/states";

function explain({ message }: ApiError): string {
  const advice = "A login needs a quorum: most members must be running and reach each other. Check their logs.";
  if (message === "no leader") return `This member has no leader. ${advice}`;
  // A member takes some seconds to notice that it has lost the others.
  if (message.startsWith("request timed out")) return `The cluster did not confirm the login in time. ${advice}`;
  return sentence(message);
}

/** After a token has expired, the same user continues where the page was. */
export function LoginDialog() {
  const { user, hasToken } = useStore(session);
  const [name, setName] = useState(hasToken ? user : "");
  const [password, setPassword] = useState("");
  const { run, busy, error } = useAction();
  const submit = (event: FormEvent) => {
    event.preventDefault();
    run(() => logIn(name, password));
  };
  return (
    <Dialog title={hasToken ? "Log in again" : "Log in"}>
      <form className="stack" onSubmit={submit}>
        <p className="muted">
          {hasToken ? "Your token is no longer valid." : "This cluster requires a user name and a password."}
        </p>
        <label>
          User name
          <input
            value={name}
            onChange={(event) => setName(event.target.value)}
            disabled={hasToken}
            autoComplete="username"
            autoCapitalize="none"
            required
          />
        </label>
        <label>
          Password
          <input
            type="password"
            value={password}
            onChange={(event) => setPassword(event.target.value)}
            autoComplete="current-password"
            required
          />
        </label>
        {error && <Notice tone="error">{explain(error)}</Notice>}
        <div className="actions">
          {hasToken && (
            <button type="button" className="button" onClick={logOut}>
              Log out
            </button>
          )}
          <button className="button primary" disabled={busy}>
            Log in
          </button>
        </div>
      </form>
    </Dialog>
  );
}
