/** The gRPC codes that the console tells apart. */
export const Code = {
  cancelled: 1,
  unknown: 2,
  deadlineExceeded: 4,
  notFound: 5,
  permissionDenied: 7,
  outOfRange: 11,
  unimplemented: 12,
  unavailable: 14,
  unauthenticated: 16,
} as const;

export class ApiError extends Error {
  constructor(
    readonly code: number,
    message: string,
  ) {
    super(message.replace(/^(rpc error: code = \w+ desc = )?(etcdserver: )?/, ""));
  }

  get isTransient(): boolean {
    return this.code === Code.unavailable || this.code === Code.deadlineExceeded || this.code === Code.cancelled;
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

export function toApiError(thrown: unknown): ApiError {
  if (thrown instanceof ApiError) return thrown;
  return new ApiError(Code.unknown, thrown instanceof Error ? thrown.message : String(thrown));
}
