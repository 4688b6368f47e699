/** How a call between peers is declared. The tables are in `methods.ts` and `client-methods.ts`. */

import type { AbortOptions } from '@quorate/base'
import * as z from 'zod'

export type TrustLevel = 'open' | 'member' | 'server'

/**
 * A method of the protocol. The caller (`rpc.call`, `rpc.stream`) and the handler (`rpc.handle`, `rpc.handleStream`) both refer to this object:
 * "find references" leads from one to the other.
 */
export interface RpcMethod<
  Name extends string = string,
  Kind extends 'unary' | 'stream' = 'unary' | 'stream',
  Request extends z.ZodType = z.ZodType,
  Response extends z.ZodType = z.ZodType
> {
  /** The name in the protocol. */
  readonly name: Name
  readonly trust: TrustLevel
  /** Whether the answer is one value or a stream of rows. */
  readonly kind: Kind
  readonly request: Request
  readonly response: Response
}

/** A schema, or the schemas of the fields of an object. */
type Payload = z.ZodType | z.ZodRawShape
type SchemaOf<P extends Payload> = P extends z.ZodType ? P : P extends z.ZodRawShape ? z.ZodObject<P> : never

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

/** Declares a method that answers with a stream of rows. Each frame is an array of them. */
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

/** The limits of one call. */
export interface CallOptions extends AbortOptions {
  readonly timeoutMs?: number
}
