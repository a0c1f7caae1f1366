/** The gRPC codes that the console tells apart. */
export const Code = {
  cancelled: 1,
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  permissionDenied: 7,
  resourceExhausted: 8,
  outOfRange: 11,
  unimplemented: 12,
  unavailable: 14,
  unauthenticated: 16,
} as const;

export class ApiError extends Error {
  readonly time = Date.now();

  constructor(
    readonly code: number,
    message: string,
  ) {
    super(message.replace(/^(rpc error: code = \w+ desc = )?(etcdserver: )?/, ""));
  }

  get isTransient(): boolean {
    return this.code === Code.unavailable || this.code === Code.deadlineExceeded || this.code === Code.cancelled;
  }

  /** A gateway has no route for a call that it lacks. */
  get isUnsupported(): boolean {
    return this.code === Code.unimplemented || (this.code === Code.notFound && this.message === "Not Found");
  }

  /** The same request would fail again, and each denial is a record in the audit log. */
  get isFinal(): boolean {
    return this.isDenied || this.isUnsupported || this.code === Code.invalidArgument;
  }

  // A watch reports these errors as text only, and some have no code of their own.
  get isDenied(): boolean {
    return this.code === Code.permissionDenied || this.message.startsWith("permission denied");
  }

  get needsLogin(): boolean {
    const texts = /^(user name is empty|invalid auth token|revision of auth store is old)/;
    return this.code === Code.unauthenticated || texts.test(this.message);
  }
}

/** Undefined if the request is denied. */
export function unlessDenied<T>(request: Promise<T>): Promise<T | undefined> {
  return request.catch((thrown: unknown) => {
    if (!toApiError(thrown).isDenied) throw thrown;
    return undefined;
  });
}

export function toApiError(thrown: unknown): ApiError {
  if (thrown instanceof ApiError) return thrown;
  return new ApiError(Code.unknown, thrown instanceof Error ? thrown.message : String(thrown));
}
