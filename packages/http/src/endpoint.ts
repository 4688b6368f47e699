/** The interface between an HTTP API and the listener that serves it (`http-listener.ts`). */

import type { AccessRole } from '@quorate/client/api'
import type { AccessTokens } from '@quorate/ports'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import type { LimitRule } from './authenticate.ts'
import type { ErrorResponse } from './error-response.ts'

/** Describes one HTTP API to the listener: its routes, its access rules and its error format. */
export interface HttpEndpoint {
  /** The name in messages, such as `the REST API`. */
  readonly name: string
  /** The name of the configuration section, such as `api.restapi`. */
  readonly section: string
  /** The access tokens of the cluster. If omitted, every access token is refused. */
  readonly tokens?: AccessTokens | undefined
  /** Another header, besides `Authorization`, that may contain an access token. */
  readonly tokenHeader?: string
  /**
   * Whether a path may contain percent-encoded bytes that are not valid UTF-8. If so, the routes must read the path
   * from the raw URL.
   */
  readonly takesBytePaths?: boolean | ((url: string) => boolean)
  /**
   * Returns a realm if the request needs an access token, whatever other credentials and `anonymous_role` allow.
   * Without a token, it gets a Basic challenge with that realm.
   */
  readonly tokenRealmOf?: (request: FastifyRequest) => string | undefined
  /**
   * Whether to disconnect a caller that has read nothing of its response for `idle_timeout`. Not every API wants this,
   * because an operator may leave a long list open in a pager such as `less`.
   */
  readonly closesStalled?: boolean
  /** Whether callers may use HTTP/2 on the addresses that have TLS. */
  readonly speaksHttp2?: boolean
  /** Returns the access role that a request requires, or `none` if it needs no credentials. */
  readonly roleFor: (request: FastifyRequest) => AccessRole | 'none'
  /**
   * Returns the route's rule for limited tokens, which are the tokens of owners and the tokens that are restricted to
   * certain IPNS names. If the route has no such rule, it refuses limited tokens.
   */
  readonly ruleFor?: (request: FastifyRequest) => LimitRule | undefined
  /** Whether callers that are not local admins may send this request too, while `anonymous_role` has its default. */
  readonly isForAnybody?: (request: FastifyRequest) => boolean
  /** Whether web pages of any origin may send this request. Such a request needs no credentials. */
  readonly isForAnyOrigin?: (request: FastifyRequest) => boolean
  /** Creates the answer for an error. */
  readonly errorResponse: (error: unknown) => ErrorResponse
  /**
   * Adds the endpoint's routes and hooks. Its hooks run after the listener's own. Called once for each listen address.
   */
  readonly register: (app: FastifyInstance, context: EndpointContext) => void
}

export interface EndpointContext {
  /** Aborts when the listener stops. The abort reason is the error to send for requests that arrive afterwards. */
  readonly stopping: AbortSignal
  /** Logs an error for which the endpoint has already sent a response. Only unexpected internal errors are logged. */
  readonly report: (request: FastifyRequest, error: unknown) => void
}
