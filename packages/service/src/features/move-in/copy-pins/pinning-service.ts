/**
 * Reads a Pinning Service API as the source for `quorate-service migrate pinning-service`. That API does not serve
 * content. Either the cluster fetches the content from the `delegates` of each pin, or the command copies it from a
 * gateway.
 */

import { type AbortOptions, orUndefined } from '@quorate/base'
import { parseMultiaddr, pinLimits } from '@quorate/client/api'
import * as z from 'zod'
import { MIRRORED_CLUSTER, MIRRORED_FROM } from '../../../state/pins/marks.ts'
import { type PinSource, parseSourceUrl, SourceError, type SourcePin } from './pin-source.ts'
import { get, readText, StatusError, shown } from './pinning-service-http.ts'
import { type Listed, type Page, type PageFilter, readAllPages, STATUSES } from './pinning-service-pages.ts'

const SETTING = 'PINNING_SERVICE_TOKEN or --token-file'
/**
 * The page sizes to try. The first is the maximum in the specification, and the others are fallbacks if a service
 * refuses it.
 */
const PAGE_SIZES = [1000, 100, 10]
const MAX_PAGE_BYTES = 64 * 1024 * 1024

const addresses = z.array(z.unknown()).nullish()
/**
 * A lenient schema for a page of pins. Services write null for empty fields, and put values of any type into `meta`.
 */
const pageSchema = z.object({
  count: z.coerce.number().catch(0),
  results: z
    .array(
      z.object({
        requestid: z.unknown().optional(),
        status: z.string().nullish(),
        created: z.string().refine((text) => !Number.isNaN(Date.parse(text)), 'it is not a time'),
        delegates: addresses,
        pin: z.object({
          cid: z.string(),
          name: z.string().nullish(),
          origins: addresses,
          meta: z.record(z.string(), z.unknown()).nullish()
        })
      })
    )
    .nullable()
})

type PinStatus = NonNullable<z.infer<typeof pageSchema>['results']>[number]

interface Item extends Listed {
  readonly pin: SourcePin
  readonly hasFailed: boolean
}

export interface PinningServiceInit {
  /** The URL of the service's endpoint, with or without `/pins`. */
  readonly url: string
  /** The access token, or an empty string for none. */
  readonly token: string
  /** The URL of a gateway that has the content. The token is not sent to the gateway. */
  readonly gateway: string | undefined
  /** Called with a message for the user before each pause. */
  readonly say: (message: string) => void
}

/** Creates the source for a pinning service. @throws {SourceError} if a URL or the token is invalid */
export function pinningServiceSource({ token, say, ...init }: PinningServiceInit): PinSource {
  if (!/^[!-~]*$/.test(token))
    throw new SourceError(`cannot use the token in ${SETTING}: it must be one word of ASCII characters`)
  const endpoint = parseSourceUrl(init.url, `Put the token into ${SETTING}`)
  const gateway = init.gateway === undefined ? undefined : parseSourceUrl(init.gateway, 'The gateway must be open')
  const pageSizes = [...PAGE_SIZES]
  let hasAnswered = false
  let failedCount = 0

  async function readPage(filter: PageFilter, options: AbortOptions): Promise<Page<Item>> {
    const { before, name, status = STATUSES.join() } = filter
    const url = new URL(endpoint)
    url.pathname = `${endpoint.pathname.replace(/(?:\/pins)?\/*$/, '')}/pins`
    const limit = String(pageSizes[0])
    url.search = String(
      new URLSearchParams({ status, limit, ...(before && { before }), ...(name && { name, match: 'partial' }) })
    )
    try {
      const response = await get(url, { ...options, accept: 'application/json', token, say })
      const page = parsePage(await readText(response, MAX_PAGE_BYTES), url, token)
      hasAnswered = true
      return page
    } catch (error) {
      if (!(error instanceof StatusError)) throw error
      if (error.status === 401 || error.status === 403)
        throw new SourceError(`${error.message}. Check the token in ${SETTING}`, { cause: error })
      if (error.status !== 400 && error.status !== 422) throw error
      // Not every service can filter by name.
      if (name !== undefined) return { count: 0, items: [] }
      if (hasAnswered || pageSizes.length === 1) throw error
      pageSizes.shift()
      return await readPage(filter, options)
    }
  }

  return {
    title: `the pinning service at ${endpoint.href}`,
    async *pins({ onGap, ...options }) {
      const advice = 'Export the list from the service in another way, and read it with `quorate-ctl pin import`'
      const items = readAllPages(
        (filter) => readPage(filter, options),
        (reason) => onGap(`${reason}. ${advice}`)
      )
      for await (const { pin, hasFailed } of items) {
        if (hasFailed) failedCount++
        yield pin
      }
    },
    archive:
      gateway &&
      async function* ({ cid }, options) {
        const url = new URL(gateway)
        url.pathname = `${gateway.pathname.replace(/(?:\/ipfs)?\/*$/, '')}/ipfs/${cid}`
        url.search = 'format=car'
        yield* (await get(url, { ...options, accept: 'application/vnd.ipld.car', token: '', say })).body ?? []
      },
    notes: () => [
      gateway === undefined
        ? 'The cluster fetches the content from the IPFS network. A private cluster cannot, and needs --gateway.'
        : `The content comes from ${gateway.href}`,
      ...(failedCount === 0
        ? []
        : [`The service calls ${failedCount} of the pins failed, so it may lack their content.`])
    ],
    [Symbol.dispose]: () => undefined
  }
}

function parsePage(text: string, { origin, pathname }: URL, token: string): Page<Item> {
  const refusal = `${origin}${pathname} does not answer as a Pinning Service API`
  const json: unknown = orUndefined(() => JSON.parse(text))
  if (json === undefined)
    throw new SourceError(`${refusal}: ${JSON.stringify(shown(text, token).slice(0, 80))} is not JSON`)
  const { data, error } = pageSchema.safeParse(json)
  if (data !== undefined) return { count: data.count, items: (data.results ?? []).map(itemOf) }
  const { path, message } = error.issues[0]!
  throw new SourceError(`${refusal}: ${path.join('.')}: ${message}`)
}

function itemOf({ requestid, status, created, delegates, pin }: PinStatus): Item {
  // The mirror keys are dropped. With them, a mirror in this cluster would mistake the pin for its own copy and remove
  // it.
  const { [MIRRORED_FROM]: _from, [MIRRORED_CLUSTER]: _cluster, ...meta } = pin.meta ?? {}
  const metadata = Object.fromEntries(
    Object.entries(meta).map(([key, value]) => [key, typeof value === 'string' ? value : JSON.stringify(value)])
  )
  // The delegates come first, because they have the content and a peer dials only the first few addresses.
  const origins = [...new Set([...(delegates ?? []), ...(pin.origins ?? [])].flatMap(usableOrigin))].slice(
    0,
    pinLimits.origins
  )
  const name = pin.name ?? ''
  const belowMs = /\.\d{3}(\d{1,6})/.exec(created)?.[1] ?? ''
  return {
    id: `${requestid} ${pin.cid}`,
    name,
    created,
    createdNs: BigInt(Date.parse(created)) * 1_000_000n + BigInt(belowMs.padEnd(6, '0')),
    hasFailed: status === 'failed',
    pin: { cid: pin.cid, name, mode: 'recursive', metadata, origins }
  }
}

/**
 * Returns the address in a list if a peer can dial it, and otherwise an empty list. An origin is only a hint, so an
 * unusable one must not make the pin fail.
 */
function usableOrigin(address: unknown): string[] {
  const valid = orUndefined(() => parseMultiaddr(String(address)))
  return valid?.includes('/p2p/') ? [valid] : []
}
