/** Derives both ends of the operations that `cluster/rpc/relayed.ts` declares. */

import { type AbortOptions, batchesOf, slicesOf } from '@quorate/base'
import type { PageOptions, WarnOptions } from '@quorate/ports'
import * as z from 'zod'
import type { Payload } from '../cluster/rpc/method.ts'
import type { StreamMethod, UnaryMethod } from '../cluster/rpc/methods.ts'
import type { CallPolicy, Coding, Operations, Relayed } from '../cluster/rpc/relayed.ts'
import { nothing } from '../cluster/rpc/schemas.ts'
import { type ClientChecks, collectWarnings } from './client-checks.ts'
import type { ServerCalls } from './server-calls.ts'

type Group = Readonly<Record<string, Relayed>>
type Fields = Record<string, unknown>

const OF_RELAY = new Set(['after', 'stamp', 'last', 'index', 'warnings'])
/** A page ends at this number of rows or of bytes. */
const PAGE = { count: 256, bytes: 64 * 1024 } as const

const keysOf = (shape: z.ZodRawShape): string[] => Object.keys(shape).filter((key) => !OF_RELAY.has(key))
const pick = (from: unknown, keys: readonly string[]): Fields =>
  Object.fromEntries(Object.entries(from ?? {}).filter(([key]) => keys.includes(key)))

/** Returns the conversion between an argument or result and its part of a message. */
function codingOf(payload: Payload): Coding {
  if (payload instanceof z.ZodType)
    return 'coding' in payload ? (payload.coding as Coding) : { encode: (same) => same, decode: (same) => same }
  const keys = keysOf(payload)
  const [key] = keys
  if (key === undefined) return { encode: () => ({}), decode: () => undefined }
  if (keys.length > 1) return { encode: (value) => pick(value, keys), decode: (wire) => pick(wire, keys) }
  const { encode, decode } = codingOf(payload[key] as z.ZodType)
  return { encode: (value) => ({ [key]: encode(value) }), decode: (wire) => decode((wire as Fields)[key]) }
}

/**
 * Returns the functions with which a client uses a group of operations.
 *
 * @param policy - applies to all of them, except where a declaration says otherwise
 */
export function relay<G extends Group>(group: G, calls: ServerCalls, policy: CallPolicy = {}) {
  const entries = Object.entries(group).map(([key, method]) => [key, caller(method, calls, policy)])
  return Object.fromEntries(entries) as Operations<G, [options?: AbortOptions]>
}

function caller(method: Relayed, calls: ServerCalls, common: CallPolicy): (...given: unknown[]) => unknown {
  const { link, seen } = calls
  const { form, what, options } = method
  const { restarts, placeOf, ...policy } = { ...common, ...method.policy }
  const [args, result] = [method.args.map(codingOf), codingOf(method.result)]
  return (...given) => {
    const call = (given[args.length] ?? {}) as PageOptions & WarnOptions
    const fields = Object.assign(pick(call, keysOf(options)), ...args.map(({ encode }, at) => encode(given[at])))
    let last = call.after
    const request = () => (method.request === nothing ? null : { ...fields, last, after: seen.index })
    const take = (wire: unknown): unknown => {
      const { index = 0, warnings = [] } = (wire ?? {}) as { index?: number; warnings?: [string, string][] }
      seen.through(index)
      for (const warning of warnings) call.warn?.(...warning)
      return result.decode(wire)
    }
    if ('stamp' in options) return calls.write(what, method as UnaryMethod, fields, { ...call, ...policy }).then(take)
    if (form === 'value') return link.call(what, method as UnaryMethod, request, call, policy).then(take)
    const collect = () => link.collect(what, method as StreamMethod, request(), call, policy)
    if (form === 'list') return collect().then((all) => all.map(take))
    return (async function* () {
      const rows = restarts ? await collect() : link.stream(what, method as StreamMethod, request, call, policy)
      const bytesOf = (row: unknown): number => {
        const place = placeOf?.(row as never)
        last = place?.id
        return place?.bytes ?? 0
      }
      if (restarts || placeOf) for await (const page of inPages(rows, bytesOf)) yield page.map(take)
      else for await (const row of rows) yield form === 'pages' ? [take(row)] : take(row)
    })()
  }
}

export const inPages = <T>(rows: AsyncIterable<T> | T[], bytesOf: (row: T) => number): AsyncGenerator<T[]> =>
  batchesOf(rows, PAGE, bytesOf)

/** Splits a long request. The batches go one after another, because a later item may depend on an earlier one. */
export async function inBatches<T, R>(all: readonly T[], size: number, send: (some: T[]) => Promise<readonly R[]>) {
  const results: R[] = []
  for (const batch of slicesOf(all, size)) results.push(...(await send(batch)))
  return results
}

/**
 * Lets clients use a group of operations of this server. A write gets its `stamp` among its options, and must pass them
 * on to the log.
 *
 * @param gate - the server's `ClientChecks`, or its `PeerRpc` for operations that must work before it is ready
 */
export function answer<G extends Group>(
  group: G,
  local: NoInfer<Operations<G, [options: Required<AbortOptions>]>>,
  gate: Pick<ClientChecks, 'handle' | 'handleStream'> & Partial<Pick<ClientChecks, 'withIndex'>>
): void {
  for (const [key, method] of Object.entries(group)) {
    const [args, result] = [method.args.map(codingOf), codingOf(method.result)]
    const run = (request: unknown, call: WarnOptions) => {
      const { last: after, ...options } = pick(request, [...keysOf(method.options), 'stamp', 'last'])
      return Reflect.apply(local[key]!, local, [
        ...args.map(({ decode }) => decode(request)),
        { ...options, after, ...call }
      ])
    }
    const encode = (value: unknown) =>
      'index' in method.result ? gate.withIndex!(result.encode(value) as object) : result.encode(value)
    async function* rows(request: unknown, { signal }: Required<AbortOptions>): AsyncGenerator {
      for await (const item of await run(request, { signal }))
        yield* (method.form === 'pages' ? item : [item]).map(encode)
    }
    async function value(request: unknown, { signal }: Required<AbortOptions>): Promise<unknown> {
      if (!('warnings' in method.result)) return encode(await run(request, { signal }))
      const { warnings, warn } = collectWarnings()
      return { ...(encode(await run(request, { signal, warn })) as object), warnings }
    }
    if (method.form === 'value') gate.handle(method as UnaryMethod, value)
    else gate.handleStream(method as StreamMethod, rows, method.policy.isLive ? 0 : undefined)
  }
}
