/**
 * Declares a *relayed* operation, which a client asks a server to carry out. The schema on the wire, the client's
 * function and the server's handler all follow from the declaration (`client-role/relay.ts`, decision 0094).
 *
 * The relay itself fills in these fields, if the declaration has them:
 *
 * - `after` (request): the server first applies the log as far as the client has seen it.
 * - `stamp` (request): the write is applied only once, even if it is repeated at another server.
 * - `last` (request): a list continues after this ID. It stands for the option `after` of the operation.
 * - `index` (result): the client's later reads see this write.
 * - `warnings` (result): carries the calls of the option `warn`.
 */

import type * as z from 'zod'
import { type Payload, type RpcMethod, type SchemaOf, stream, unary } from './method.ts'
import { nothing } from './schemas.ts'

export interface CallPolicy {
  /** The timeout for one attempt. */
  readonly timeoutMs?: number
  /** How long the call keeps trying servers. No new attempt starts after this time. */
  readonly findMs?: number
}

export interface Coding<Value = unknown, Wire = unknown> {
  encode(value: Value): Wire
  decode(wire: Wire): Value
}

/** Returns a schema for a value that travels in another form than the operation uses. */
export const coded = <S extends z.ZodType, Value>(
  schema: S,
  encode: (value: Value) => Frozen<z.output<S>>,
  decode: (wire: z.output<S>) => Value
): S & { readonly coding: Coding<Value> } => Object.assign(schema.clone(), { coding: { encode, decode } })

export interface RelayPolicy<Row = never> extends CallPolicy {
  /** Reads all pages before it yields any, so that the list can start again if its server fails. */
  readonly restarts?: boolean
  /** For a list with the field `last`, returns the ID of a row and its size. */
  readonly placeOf?: (row: Row) => { readonly id: string; readonly bytes: number }
  /** Sends each row at once, for a stream that is slow. */
  readonly isLive?: boolean
}

/** What the function of an operation returns, for each form of declaration. */
interface Forms<T> {
  value: Promise<T>
  list: Promise<readonly T[]>
  rows: AsyncIterable<T>
  pages: AsyncIterable<readonly T[]>
}

export interface Relayed extends RpcMethod {
  readonly form: keyof Forms<unknown>
  /** The action, for error messages, such as `create an owner`. */
  readonly what: string
  /** One entry for each argument. It has a single field, or all fields of an argument that is an object. */
  readonly args: readonly z.ZodRawShape[]
  /** The fields that are taken from the options, which follow the arguments. */
  readonly options: z.ZodRawShape
  /** A schema, or fields. If there is only one field besides those of the relay, the result is its value. */
  readonly result: Payload
  readonly policy: RelayPolicy
}

type Frozen<T> = T extends Uint8Array | Error ? T : { readonly [K in keyof T]: Frozen<T[K]> }
type ValueOf<S> = S extends { readonly coding: Coding<infer Value> } ? Value : Frozen<z.output<S>>
type FieldsOf<S extends z.ZodRawShape> = [keyof S] extends [never]
  ? // biome-ignore lint/suspicious/noConfusingVoidType: this becomes `Promise<void>`
    void
  : { [K in keyof S]: keyof S extends K ? ValueOf<S[K]> : ValueOf<z.ZodObject<S>> }[keyof S]
type ArgsOf<A extends Relayed['args']> = { -readonly [At in keyof A]: FieldsOf<A[At]> }
type ResultOf<P> = P extends typeof nothing
  ? FieldsOf<Record<never, never>>
  : P extends z.ZodType
    ? ValueOf<P>
    : P extends z.ZodRawShape
      ? FieldsOf<Omit<P, 'index' | 'warnings'>>
      : never
type Merged<A> = A extends readonly [infer First, ...infer Rest] ? First & Merged<Rest> : unknown
type RequestOf<S extends z.ZodRawShape> = [keyof S] extends [never] ? typeof nothing : z.ZodObject<S>

/** The functions of a group of operations. `Options` is their last parameter, as a tuple. */
export type Operations<Group extends Readonly<Record<string, Relayed>>, Options extends unknown[]> = {
  readonly [K in keyof Group]: (
    ...args: [...ArgsOf<Group[K]['args']>, ...Options]
  ) => Forms<ResultOf<Group[K]['result']>>[Group[K]['form']]
}

function declarer<Form extends Relayed['form']>(form: Form) {
  return <Name extends string, const A extends Relayed['args'], O extends z.ZodRawShape, R extends Payload>(
    name: Name,
    what: string,
    args: A,
    options: O,
    result: R,
    policy: RelayPolicy<z.output<SchemaOf<R>>> = {}
  ) => {
    const fields = Object.assign({}, ...args, options)
    const request = Object.keys(fields).length === 0 ? nothing : fields
    const method = (form === 'value' ? unary : stream)(name, 'member', request, result) as Form extends 'value'
      ? RpcMethod<Name, 'unary', RequestOf<Merged<A> & O>, SchemaOf<R>>
      : RpcMethod<Name, 'stream', RequestOf<Merged<A> & O>, z.ZodArray<SchemaOf<R>>>
    return { ...method, form, what, args, options, result, policy }
  }
}

/** Declares an operation that resolves to one value. `Relayed` describes the parameters. */
export const value = declarer('value')
/** Declares an operation that resolves to an array of any length. */
export const list = declarer('list')
/** Declares an operation that yields values. If its server fails, the request is repeated at the next server. */
export const rows = declarer('rows')
/** Like `rows`, for an operation that yields arrays of values. */
export const pages = declarer('pages')
