/**
 * The errors of the API as classes. The server throws them, and `error-codes.ts` determines the response. The client throws the same class again.
 * Compare `name` or `code`. `instanceof` is not reliable, because two copies of this package may be loaded.
 */

import { type ErrorCode, errorCodes } from './error-codes.ts'

export interface ApiErrorOptions extends ErrorOptions {
  /** The status of the response, if it differs from the table because it came from a different kind of peer. */
  readonly status?: number
  /** How long to wait before the request is repeated. */
  readonly retryAfterMs?: number | undefined
}

export class ApiError extends Error {
  static override readonly name: string = 'ApiError'
  override readonly name: string
  readonly code: ErrorCode
  /** The HTTP status, 400 to 599. Also the `code` in the JSON body. */
  readonly status: number
  readonly retryable: boolean
  /** From the header `Retry-After`. Undefined if the answer has none. */
  readonly retryAfterMs?: number | undefined

  constructor(code: ErrorCode, message: string, options: ApiErrorOptions = {}) {
    super(message, options)
    this.name = new.target.name
    this.code = code
    this.status = options.status ?? errorCodes[code].status
    this.retryable = errorCodes[code].retryable
    this.retryAfterMs = options.retryAfterMs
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

/** The options contradict each other or the existing pin. */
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

/** Creates an error of the class for this code, or an {@link ApiError} if the code has no class. */
export function createApiError(code: ErrorCode, message: string, options?: ApiErrorOptions): ApiError {
  switch (code) {
    case 'bad-request':
      return new BadRequestError(message, options)
    case 'unauthorized':
      return new UnauthorizedError(message, options)
    case 'pin-not-found':
      return new PinNotFoundError(message, options)
    case 'route-not-found':
      return new RouteNotFoundError(message, options)
    case 'invalid-pin':
      return new InvalidPinError(message, options)
    case 'not-enough-allocations':
      return new NotEnoughAllocationsError(message, options)
    case 'no-leader':
      return new NoLeaderError(message, options)
    case 'consensus-unavailable':
      return new ConsensusUnavailableError(message, options)
    case 'last-peer':
      return new LastPeerError(message, options)
    case 'forbidden':
    case 'role-missing':
    case 'token-not-found':
    case 'name-not-found':
    case 'name-exists':
    case 'name-changed':
    case 'member-not-found':
    case 'unknown-datacenter':
    case 'datacenter-unreachable':
    case 'method-not-allowed':
    case 'request-timeout':
    case 'too-large':
    case 'rate-limited':
    case 'peer-needed':
    case 'pin-protected':
    case 'transfer-refused':
    case 'transfer-failed':
    case 'peer-unreachable':
    case 'read-only':
    case 'disk-full':
    case 'ipfs-error':
    case 'ipfs-unavailable':
    case 'ipfs-timeout':
    case 'content-not-found':
    case 'add-failed':
    case 'not-ready':
    case 'shutting-down':
    case 'response-timeout':
    case 'too-many-streams':
    case 'internal':
      return new ApiError(code, message, options)
  }
}
