/**
 * Creates the context that each command receives: an API client for the peer that the global options select, and
 * functions that print results.
 */

import { printable } from '@quorate/base/printable'
import { readTokenFile } from '@quorate/base/token-file'
import {
  type Codec,
  createClient,
  encodeJson,
  endpointFromMultiaddr,
  endpointFromUrl,
  parseApiAddress,
  parseHumanDuration,
  parseOwnerName,
  type QuorateClient,
  resolveDnsaddr
} from '@quorate/client'
import { type Arguments, parseOption } from './arguments.ts'
import { defaultHost, defaultPort } from './global-options.ts'
import { CtlError, errorMessage, type Io } from './io.ts'
import { ReadConfirmation } from './read-confirmation.ts'

export interface Context {
  readonly client: QuorateClient
  /** Where a browser reaches the peer. Undefined for several peers, a Unix socket or a libp2p address. */
  readonly peerUrl?: string | undefined
  /** Returns how many times the API client has had to wait because of the peer's rate limit. */
  readonly rateLimitWaits: () => number
  readonly confirmation: ReadConfirmation
  readonly io: Io
  readonly json: boolean
  /** Whether pins, statuses and peers are printed as tables. Never true together with `json`. */
  readonly tables: boolean
  readonly signal: AbortSignal
  /** Prints one result and a newline, either as JSON indented by four spaces or as the text that `layout` returns. */
  print<T>(codec: Codec<T>, value: T, layout: (value: T) => string): Promise<void>
  /** Prints each result as it arrives. */
  printEach<T>(codec: Codec<T>, values: AsyncIterable<T> | Iterable<T>, layout: (value: T) => string): Promise<void>
  /** Prints a warning on one line, followed by an indented line for each of the details. */
  warn(message: string, details?: readonly string[]): Promise<void>
}

/** The indentation of JSON output, which is the same as in IPFS Cluster. */
export const jsonIndentSpaces = 4

/**
 * Creates the context for a command.
 *
 * @param datacenter - the datacenter to query, or `''` for the peer's own
 * @param actsAsOwner - whether requests act as the owner that `--owner` names
 * @throws {CtlError} if a global option is invalid
 */
export async function createContext(
  args: Arguments,
  io: Io,
  datacenter = args.text('dc'),
  actsAsOwner = true
): Promise<Context> {
  const json = args.choice('encoding', ['text', 'json']) === 'json'
  const print: Context['print'] = async (codec, value, layout) =>
    await io.writeOut(`${json ? encodeJson(codec.encode(value), jsonIndentSpaces) : layout(value)}\n`)
  const tables = wantsTables(args, io, json)
  let waits = 0
  return {
    ...(await connect(args, io, datacenter, actsAsOwner, () => waits++)),
    rateLimitWaits: () => waits,
    io,
    json,
    tables,
    signal: io.signal,
    print,
    printEach: async (codec, values, layout) => {
      for await (const value of values) await print(codec, value, layout)
    },
    warn: (message, details = []) => io.writeErr(`warning: ${[message, ...details].map(printable).join('\n    ')}\n`)
  }
}

/** Reads `--style` and its variable. The variable has no effect on JSON, so that it can be set in a user's profile. */
function wantsTables(args: Arguments, io: Io, json: boolean): boolean {
  const styles = ['auto', 'table', 'classic']
  const given = args.text('style') && args.choice('style', styles)
  if (json && given === 'table') throw new CtlError('option --style table cannot be combined with --encoding json')
  if (json) return false
  const style = given || io.env.QUORATE_STYLE?.trim() || 'auto'
  if (!styles.includes(style))
    throw new CtlError(`QUORATE_STYLE must be ${styles.join(' or ')}, not ${JSON.stringify(style)}`)
  return style === 'auto' ? io.stdoutIsTty : style === 'table'
}

/** Reads `--timeout` in milliseconds. As in `ipfs-cluster-ctl`, a plain number means seconds. */
export function readTimeout(args: Arguments): number {
  const text = args.text('timeout')
  const ms = /^[-+]?\d*$/.test(text) ? args.integer('timeout') * 1000 : args.parsed('timeout', parseHumanDuration)
  if (ms < 0 || ms > 2e9) throw new CtlError(`option --timeout must be from 0 to 2000000 seconds, not ${text}`)
  return Math.ceil(ms)
}

/** How long to retry a rate-limited request before reporting the 429 response. */
const RATE_LIMIT_WAIT_MS = 30_000
/** How long to wait for a peer that is still starting, before reporting why it is not ready. */
const START_WAIT_MS = 10_000

/** Returns the URLs or multiaddrs of the peers to call. */
export const hostsOf = (args: Arguments, io: Io): string[] =>
  (args.text('host') || io.env.QUORATE_HOST || defaultHost)
    .split(',')
    .map((host) => parseOption('--host', host.trim(), (text) => parseApiAddress(text, defaultPort)))

export const isOnThisMachine = (host: string): boolean =>
  /^(?:\/unix\/|\/ip4\/127\.|\/ip6\/::1\/|\/dns[46]?\/localhost\/|https?:\/\/(?:127\.|localhost[:/]|\[::1\]))/.test(
    host
  )

function browserUrl(host: string, https: boolean): string | undefined {
  if (/^\/(?:unix|dnsaddr)\/|\/(?:p2p|ipfs)\//.test(host)) return undefined
  const { origin, prefix = '' } = host.startsWith('/') ? endpointFromMultiaddr(host, { https }) : endpointFromUrl(host)
  return origin + prefix
}

async function connect(
  args: Arguments,
  io: Io,
  datacenter: string,
  actsAsOwner: boolean,
  onRateLimit: () => void
): Promise<Pick<Context, 'client' | 'peerUrl' | 'confirmation'>> {
  // A name that cannot be resolved stays in the list, and fails like an unreachable peer when a request gets to it.
  const unresolved = new Map<string, unknown>()
  const lookups = hostsOf(args, io).map((host) =>
    resolveDnsaddr(host, io.signal).catch((error: unknown) => {
      unresolved.set(host, error)
      return [host]
    })
  )
  const hosts = (await Promise.all(lookups)).flat()
  const urls = hosts.filter((host) => /^https?:\/\//.test(host))
  if (urls.length > 0 && urls.length < hosts.length) {
    throw new CtlError(`option --host mixes URLs and multiaddrs: ${hosts.join(',')}. Write all as URLs, or none`)
  }
  const timeoutMs = readTimeout(args)
  const credentials = args.text('basic-auth') || io.env.CLUSTER_CREDENTIALS || ''
  const basicAuth = credentials || (io.env.QUORATE_API_PASSWORD ? `admin:${io.env.QUORATE_API_PASSWORD}` : '')
  // Trim the token, because an environment file with Windows line endings leaves a carriage return at the end.
  const token = (args.text('token') || io.env.QUORATE_TOKEN || '').trim()
  const isSecret = credentials !== '' || ((token !== '' || basicAuth !== '') && !hosts.every(isOnThisMachine))
  // `--basic-auth` always enables HTTPS, as in IPFS Cluster. A token or QUORATE_API_PASSWORD does so only for another
  // machine.
  const https = args.flag('https') || (isSecret && !args.flag('force-http'))
  const owner = args.has('owner') ? args.parsed('owner', parseOwnerName) : undefined
  const link =
    args.has('proxy') || args.has('limit-rate') ? (await import('./link-options.ts')).readLinkOptions(args) : {}
  const confirmation = new ReadConfirmation()
  try {
    const peerUrl = hosts.length === 1 ? browserUrl(hosts[0]!, https) : undefined
    const isOwnPeer = peerUrl !== undefined && basicAuth === '' && !args.has('proxy')
    const bearer = token || (isOwnPeer && readTokenFile(io.env, peerUrl))
    const client = createClient({
      ...link,
      wrapTransport: (send) => confirmation.wrap(link.wrapTransport?.(send) ?? send),
      ...(actsAsOwner && owner !== undefined && { owner }),
      ...(urls.length > 0 ? { baseUrl: urls } : { multiaddr: hosts }),
      ...(basicAuth === '' ? {} : { basicAuth }),
      ...(bearer ? { token: bearer } : {}),
      ...(args.flag('debug') ? { log: (line: string) => void io.writeErr(`${line}\n`).catch(() => {}) } : {}),
      https,
      verifyCertificate: !args.flag('no-check-certificate'),
      connectLibp2p: async (address) => {
        if (unresolved.has(address)) throw unresolved.get(address)
        return await (await import('./connect-libp2p.ts')).connectLibp2p(address)
      },
      timeoutMs,
      rateLimitWaitMs: RATE_LIMIT_WAIT_MS,
      onRateLimit,
      startWaitMs: START_WAIT_MS,
      ...(datacenter === '' ? {} : { datacenter })
    })
    return { client, confirmation, peerUrl }
  } catch (error) {
    throw new CtlError(errorMessage(error), {
      doing: 'parsing --host',
      cause: error
    })
  }
}
