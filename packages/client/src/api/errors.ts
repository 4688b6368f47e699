/**
 * The error classes of the API. The server throws them, and `error-codes.ts` maps them to responses. The client
 * converts each response back to the same class. To identify an error, compare its `name` or `code`. `instanceof` is
 * unreliable, because two copies of this package may be loaded.
 */

import { type ErrorCode, type ErrorReason, errorCodes } from './error-codes.ts'

export interface ApiErrorOptions extends ErrorOptions {
  /**
   * The actual HTTP status of the response. It overrides the status in `errorCodes`, which another implementation such
   * as IPFS Cluster may not follow.
   */
  readonly status?: number
  /** How long to wait before the request is repeated. */
  readonly retryAfterMs?: number | undefined
  readonly reason?: ErrorReason | undefined
  readonly isOfProxy?: boolean
}

/** An error response from the API of a peer. `code` identifies the kind of error. */
export class ApiError extends Error {
  static override readonly name: string = 'ApiError'
  override readonly name: string
  readonly code: ErrorCode
  /** The HTTP status, 400 to 599. Also the `code` in the JSON body. */
  readonly status: number
  readonly retryable: boolean
  /** How long to wait before retrying, from the `Retry-After` header. Undefined if the response has no such header. */
  readonly retryAfterMs?: number | undefined
  /** A more specific cause, for error codes that have several causes. */
  readonly reason?: ErrorReason | undefined
  /** True if the response lacks Quorate's error code, as the response of a proxy does. */
  readonly isOfProxy?: boolean | undefined

  constructor(code: ErrorCode, message: string, options: ApiErrorOptions = {}) {
    super(message, options)
    this.name = new.target.name
    this.code = code
    this.status = options.status ?? errorCodes[code].status
    this.retryable = errorCodes[code].retryable
    this.retryAfterMs = options.retryAfterMs
    this.reason = options.reason
    this.isOfProxy = options.isOfProxy
  }
}

/** A parameter, the path or the body is invalid. Nothing was changed. */
export class BadRequestError extends ApiError {
  static override readonly name = 'BadRequestError'
  constructor(message: string, options?: ApiErrorOptions) {
    super('bad-request', message, options)
  }
}

export class UnauthorizedError extends ApiError {
  static override readonly name = 'UnauthorizedError'
  constructor(message = errorCodes.unauthorized.message, options?: ApiErrorOptions) {
    super('unauthorized', message, options)
  }
}

export class PinNotFoundError extends ApiError {
  static override readonly name = 'PinNotFoundError'
  constructor(message = errorCodes['pin-not-found'].message, options?: ApiErrorOptions) {
    super('pin-not-found', message, options)
  }
}

export class RouteNotFoundError extends ApiError {
  static override readonly name = 'RouteNotFoundError'
  constructor(message = errorCodes['route-not-found'].message, options?: ApiErrorOptions) {
    super('route-not-found', message, options)
  }
}

/** The pin options contradict each other or the existing pin. */
export class InvalidPinError extends ApiError {
  static override readonly name = 'InvalidPinError'
  constructor(message: string, options?: ApiErrorOptions) {
    super('invalid-pin', message, options)
  }
}

export class NotEnoughAllocationsError extends ApiError {
  static override readonly name = 'NotEnoughAllocationsError'
  constructor(message: string, options?: ApiErrorOptions) {
    super('not-enough-allocations', message, options)
  }
}

export class NoLeaderError extends ApiError {
  static override readonly name = 'NoLeaderError'
  constructor(message = errorCodes['no-leader'].message, options?: ApiErrorOptions) {
    super('no-leader', message, options)
  }
}

export class ConsensusUnavailableError extends ApiError {
  static override readonly name = 'ConsensusUnavailableError'
  constructor(message = errorCodes['consensus-unavailable'].message, options?: ApiErrorOptions) {
    super('consensus-unavailable', message, options)
  }
}

export class LastPeerError extends ApiError {
  static override readonly name = 'LastPeerError'
  constructor(message = errorCodes['last-peer'].message, options?: ApiErrorOptions) {
    super('last-peer', message, options)
  }
}

const classes: Partial<Record<ErrorCode, new (message: string, options?: ApiErrorOptions) => ApiError>> = {
  'bad-request': BadRequestError,
  unauthorized: UnauthorizedError,
  'pin-not-found': PinNotFoundError,
  'route-not-found': RouteNotFoundError,
  'invalid-pin': InvalidPinError,
  'not-enough-allocations': NotEnoughAllocationsError,
  'no-leader': NoLeaderError,
  'consensus-unavailable': ConsensusUnavailableError,
  'last-peer': LastPeerError
}

/** Creates an error of the class for this code, or an {@link ApiError} if the code has no class. */
export function createApiError(code: ErrorCode, message: string, options?: ApiErrorOptions): ApiError {
  const OwnClass = classes[code]
  return OwnClass === undefined ? new ApiError(code, message, options) : new OwnClass(message, options)
}
