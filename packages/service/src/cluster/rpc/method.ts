/**
 * Types and helpers for declaring calls between peers. The declarations themselves are in `methods.ts` and
 * `client-methods.ts`.
 */

import type { AbortOptions } from '@quorate/base'
import * as z from 'zod'

export type TrustLevel = 'open' | 'member' | 'server'

/**
 * Declares one method of the protocol. The calling side (`rpc.call`, `rpc.stream`) and the handler (`rpc.handle`,
 * `rpc.handleStream`) both refer to this object, so "find references" in an editor leads from one to the other.
 */
export interface RpcMethod<
  Name extends string = string,
  Kind extends 'unary' | 'stream' = 'unary' | 'stream',
  Request extends z.ZodType = z.ZodType,
  Response extends z.ZodType = z.ZodType
> {
  /** The name of the method on the wire. */
  readonly name: Name
  readonly trust: TrustLevel
  /** Whether the answer is one value or a stream of rows. */
  readonly kind: Kind
  readonly request: Request
  readonly response: Response
}

/** Either a schema, or the field schemas of an object, which are wrapped in `z.object`. */
export type Payload = z.ZodType | z.ZodRawShape
export type SchemaOf<P extends Payload> = P extends z.ZodType ? P : P extends z.ZodRawShape ? z.ZodObject<P> : never

const schemaOf = <P extends Payload>(payload: P): SchemaOf<P> =>
  (payload instanceof z.ZodType ? payload : z.object(payload)) as SchemaOf<P>

/** Declares a method that answers with one value. */
export function unary<Name extends string, Q extends Payload, S extends Payload>(
  name: Name,
  trust: TrustLevel,
  request: Q,
  response: S
): RpcMethod<Name, 'unary', SchemaOf<Q>, SchemaOf<S>> {
  return { name, trust, kind: 'unary', request: schemaOf(request), response: schemaOf(response) }
}

/** Declares a method that answers with a stream of rows. Each frame on the wire is an array of rows. */
export function stream<Name extends string, Q extends Payload, S extends Payload>(
  name: Name,
  trust: TrustLevel,
  request: Q,
  row: S
): RpcMethod<Name, 'stream', SchemaOf<Q>, z.ZodArray<SchemaOf<S>>> {
  return { name, trust, kind: 'stream', request: schemaOf(request), response: z.array(schemaOf(row)) }
}

/** Groups of methods, such as `rpcMethods` or the calls of a feature. */
export type MethodGroups = readonly Readonly<Record<string, RpcMethod>>[]

/** Indexes the methods by their names in the protocol. */
export const indexMethods = (groups: MethodGroups): ReadonlyMap<string, RpcMethod> =>
  new Map(groups.flatMap((group) => Object.values(group)).map((method) => [method.name, method]))

/** The abort signal and the timeout of one call. */
export interface CallOptions extends AbortOptions {
  readonly timeoutMs?: number
}
