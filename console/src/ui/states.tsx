// What a view shows in place of its data.
import type { ReactNode } from "react";

import type { ApiError } from "../api/error";
import { formatClock } from "../lib/format";
import type { Loaded } from "../lib/load";
import { Icon, type IconName } from "./icon";

export function Placeholder({ icon, title, children }: { icon: IconName; title: string; children?: ReactNode }) {
  return (
    <div className="placeholder">
      <Icon name={icon} />
      <strong>{title}</strong>
      {children && <div>{children}</div>}
    </div>
  );
}

export function Loading() {
  return (
    <div className="placeholder loading" role="status">
      <span className="spinner" />
      Loading…
    </div>
  );
}

export const sentence = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1).replace(/\.?$/, ".");

/** `denied` says what permission the view needs. */
export function Failure({ error, denied }: { error: ApiError; denied?: ReactNode }) {
  return error.isDenied ? (
    <Placeholder icon="lock" title="Permission denied">
      {denied ?? "Your roles do not allow this."}
      <p>This was checked at {formatClock(error.time)}.</p>
    </Placeholder>
  ) : (
    <Placeholder icon="warning" title={error.isTransient ? "Waiting for the cluster" : "The request failed"}>
      {sentence(error.message)} {error.isTransient && "Trying again…"}
    </Placeholder>
  );
}

interface AwaitProps<T> {
  loaded: Loaded<T>;
  denied?: ReactNode;
  children: (data: T) => ReactNode;
}

export function Await<T>({ loaded: { data, error }, denied, children }: AwaitProps<T>) {
  if (data !== undefined) return children(data);
  return error ? <Failure error={error} denied={denied} /> : <Loading />;
}

export function Notice({ tone, children }: { tone: "good" | "info" | "warning" | "error"; children: ReactNode }) {
  return (
    <div className={`notice ${tone}`} role={tone === "error" ? "alert" : "status"}>
      <Icon name={tone === "good" ? "check" : "warning"} />
      <div>{children}</div>
    </div>
  );
}

/** The error of a write. */
export function WriteFailure({ error }: { error?: ApiError }) {
  if (!error) return null;
  return (
    <Notice tone="error">
      {sentence(error.message)} {error.isTransient && "The change may have been applied."}
    </Notice>
  );
}
