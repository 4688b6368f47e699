/**
 * The `api.*` sections of `service.json`: the HTTP and DNS servers of a peer. Read by `schema.ts`. Most keys are those
 * of IPFS Cluster.
 */

import { accessRoles } from '@quorate/client/api'
import * as z from 'zod'
import { parseRange } from '../addresses/address-range.ts'
import type { Field, KeyFault, Shape, Values } from '../field.ts'
import {
  address,
  addresses,
  boolean,
  choice,
  credentials,
  duration,
  integer,
  path,
  roles,
  text,
  textListMap,
  texts
} from '../field-types.ts'

/** Response headers that web pages of other origins may read, as in IPFS Cluster. */
const exposedHeaders = ['Content-Type', 'X-Stream-Output', 'X-Chunked-Output', 'X-Content-Length']

const anonymousRole = (meaning: string) =>
  choice(['default', 'none', ...accessRoles], 'default', meaning, { omit: true })

const timeouts = {
  readTimeoutMs: duration('0s', 'Time limit for reading a request. `0s`: no limit.', { zero: true }),
  readHeaderTimeoutMs: duration('5s', 'Time limit for reading the header of a request. `0s`: no limit.', {
    zero: true
  }),
  writeTimeoutMs: duration('0s', 'Time limit for a response. `0s`: no limit.', { zero: true })
}

const maxHeaderBytes = integer(
  4096,
  'Maximum size of the header of a request, in bytes. There is additional room for the URL, which may contain the name of a pin.',
  { min: 4096 }
)

const trustedProxies: Field<readonly string[]> = {
  ...texts([], 'The [reverse proxies](../secure/reverse-proxy.md) whose `X-Forwarded-*` headers are believed.', {
    omit: true
  }),
  schema: z.array(z.string().refine((entry) => entry === 'unix' || parseRange(entry) !== undefined)).readonly(),
  allowed: 'a list of IP addresses, ranges such as "10.0.0.0/8", and "unix" for Unix sockets'
}

const publicUrl = (meaning: string): Field<string> => ({
  ...text('', meaning, { omit: true }),
  schema: z
    .string()
    .refine((url) => url === '' || (/^https?:\/\/[^\s/?#@*][^\s?#@*]*$/i.test(url) && URL.canParse(url))),
  allowed: 'a URL such as "https://example.org", without a user, a query or a fragment'
})

/** The keys that every HTTP endpoint has for identifying its callers and limiting their request rate. */
export const clientsShape = {
  trustedProxies,
  rateLimit: integer(
    0,
    'How many requests each token, user or address may send in a second. Further ones get status 429. `0`: no limit.',
    { min: 0, max: 1_000_000, omit: true }
  ),
  rateLimitBurst: integer(
    0,
    'How many requests a caller may send at once after a pause. `0`: as many as `rate_limit`.',
    {
      min: 0,
      max: 1_000_000,
      omit: true
    }
  )
} as const

/**
 * Returns the keys that the REST API, the Pinning Service API, the gateway and Consul's API have in common.
 *
 * @param listen - the default listen address
 */
function httpShape(listen: string) {
  return {
    httpListenMultiaddress: addresses([listen], 'The addresses that the API listens on.'),
    sslCertFile: path('', 'The TLS certificate, in PEM. With it and `ssl_key_file`, the API is served over HTTPS.', {
      omit: true
    }),
    sslKeyFile: path('', 'The private key of the certificate, in PEM.', { omit: true }),
    ...timeouts,
    idleTimeoutMs: duration(
      '2m0s',
      'How long an idle connection is kept open, and how long the body of a request may pause. `0s`: no limit.',
      { zero: true }
    ),
    maxHeaderBytes,
    libp2pListenMultiaddress: addresses(
      [],
      'Additional addresses on which the API is served over libp2p, for `ctl --host /ip4/…/tcp/…/p2p/<id>`. Needs `id` and `private_key`.',
      { omit: true }
    ),
    id: text('', 'The peer ID for HTTP over libp2p. It must not be that of the peer.', { omit: true }),
    privateKey: text('', 'The private key for HTTP over libp2p, in base64 as in `identity.json`.', {
      omit: true,
      secret: true
    }),
    basicAuthCredentials: credentials(
      'User names and passwords for HTTP basic authentication. `null`: no authentication.'
    ),
    basicAuthRoles: roles(
      'What these users may do: `read`, `pin` (also add, pin and unpin) or `admin`, by user name. Users that are not listed are `admin`.'
    ),
    anonymousRole: anonymousRole(
      'What callers without credentials may do: `none`, `read`, `pin` or `admin`. `default`: `admin` without `basic_auth_credentials`, otherwise `none`.'
    ),
    httpLogFile: path('', 'The access log, a file with one line for each request.', { omit: true }),
    auditLogFile: path('', 'The audit log, a file with one JSON object for each request that needs the role `admin`.', {
      omit: true
    }),
    auditLogMegabytes: integer(100, 'Maximum size of the audit log. The oldest half is deleted when it is full.', {
      min: 1,
      omit: true
    }),
    headers: textListMap('Headers that are added to each response.'),
    allowedHosts: texts(
      [],
      'Host names that callers may use for this peer, besides [addresses and local names](http-api.md#access-control). `*.example.org`: the names in that domain. `*`: any name. Not checked with HTTPS or basic authentication.',
      { omit: true }
    ),
    ...clientsShape,
    corsAllowedOrigins: texts(
      [],
      'Origins of the web pages that may call the API, such as `https://app.example.org`. Pages that match an entry with a `*` may only read.'
    ),
    corsAllowedMethods: texts(['GET'], 'HTTP methods whose responses these pages may read.'),
    corsAllowedHeaders: texts([], 'Request headers that these pages may send.'),
    corsExposedHeaders: texts(exposedHeaders, 'Response headers that these pages may read.'),
    corsAllowCredentials: boolean(true, 'Whether these pages may send credentials.'),
    corsMaxAgeMs: duration('0s', 'How long a browser may cache the CORS settings of the API.', { zero: true })
  } as const
}

export const restapiShape = {
  ...httpShape('/ip4/127.0.0.1/tcp/9094'),
  publicUrl: publicUrl(
    'The URL at which browsers reach this API, with the path of a reverse proxy. [Upload URLs](../secure/cluster.md#upload-urls) begin with it. Empty: the address that the caller has used. Its host needs no entry in `allowed_hosts`.'
  ),
  ui: boolean(true, 'Serve the [web page](endpoints.md#the-web-page) at `/ui/`.', { omit: true })
} as const
export const pinsvcapiShape = httpShape('/ip4/127.0.0.1/tcp/9097')

export const ipfsproxyShape = {
  listenMultiaddress: addresses(['/ip4/127.0.0.1/tcp/9095'], 'The addresses that the proxy listens on.'),
  nodeMultiaddress: address('/ip4/127.0.0.1/tcp/5001', 'The address of the RPC API of Kubo.'),
  nodeHttps: boolean(false, 'Connect to Kubo over HTTPS.', { omit: true }),
  logFile: path('', 'The access log, a file with one line for each request.', { omit: true }),
  ...timeouts,
  idleTimeoutMs: duration('1m0s', 'How long an idle connection is kept open.', { zero: true }),
  maxHeaderBytes,
  anonymousRole: anonymousRole(
    'What callers without an access token may do: `none`, `read`, `pin` or `admin`, which is the default.'
  ),
  allowedHosts: texts(
    [],
    'Host names that callers may use for the proxy, besides [addresses and local names](http-api.md#access-control). `*.example.org`: the names in that domain. `*`: any name.',
    { omit: true }
  ),
  ...clientsShape,
  corsAllowedOrigins: texts(
    [],
    'Origins of the web pages that may use the proxy, such as `https://app.example.org`. Entries with a `*` have no effect. Kubo has its own list, in `API.HTTPHeaders`.',
    { omit: true }
  ),
  reportedVersion: {
    ...text(
      '',
      'What the command `version` answers, for clients that check it: `ipfshttpclient` 0.7.0 needs `0.7.0`, and others a recent version of Kubo. Empty: the version of Quorate, or of the Kubo daemon.',
      { omit: true }
    ),
    // The `ipfs` command refuses to talk to a server whose version has a different format.
    schema: z.string().regex(/^(?:(?:0|[1-9]\d*)(?:\.(?:0|[1-9]\d*)){2}(?:-[\dA-Za-z-]+(?:\.[\dA-Za-z-]+)*)?)?$/),
    allowed: 'a version such as 0.40.1'
  },
  extractHeadersExtra: texts([], 'Additional headers that are copied from the responses of Kubo.', { omit: true }),
  extractHeadersPath: text('/api/v0/version', 'The path at Kubo that returns these headers.', { omit: true }),
  extractHeadersTtlMs: duration('5m0s', 'How long these headers are cached. `0s`: forever.', { zero: true, omit: true })
} as const

/** Marks all keys so that `init` does not write them to the file. */
function omitted<S extends Shape>(shape: S): S {
  const entries = Object.entries(shape).map(([name, entry]) =>
    entry.kind === 'field' ? [name, { ...entry, options: { ...entry.options, omit: true } }] : [name, entry]
  )
  return Object.fromEntries(entries) as S
}

export const consulShape = {
  ...omitted(httpShape('')),
  httpListenMultiaddress: addresses(
    ['/ip4/127.0.0.1/tcp/8500'],
    'The addresses that the API listens on. `[]`: none. If one is in use, the API is not served, with a warning.'
  )
} as const

export const gatewayShape = {
  ...omitted({
    ...httpShape(''),
    corsAllowedOrigins: texts(['*'], 'Origins of the web pages that may read content through the gateway.'),
    corsAllowedMethods: texts(['GET', 'HEAD', 'OPTIONS'], 'HTTP methods whose responses these pages may read.'),
    corsAllowedHeaders: texts(
      ['Accept', 'Content-Type', 'Range', 'User-Agent', 'X-Requested-With'],
      'Request headers that these pages may send.'
    ),
    corsExposedHeaders: texts(
      [...exposedHeaders, 'Content-Length', 'Content-Range', 'X-Ipfs-Path', 'X-Ipfs-Roots'],
      'Response headers that these pages may read.'
    ),
    publicUrl: publicUrl(
      'The URL at which browsers reach [the gateway](../start/host-for-others.md#5-give-the-gateway-a-domain-of-its-own). The web page uses it for all links to content, with subdomains if its host is in `subdomain_hosts`. Its host needs no entry in `allowed_hosts`.'
    ),
    subdomainHosts: texts(
      [],
      'Host names, without a port, under which each CID and IPNS name gets [a host name of its own](endpoints.md#host-names), as under `localhost`. They need no entry in `allowed_hosts`.'
    )
  }),
  httpListenMultiaddress: addresses(
    ['/ip4/127.0.0.1/tcp/8080'],
    'The addresses that the gateway listens on. `[]`: none. If one is in use, the gateway is not served, with a warning.'
  )
} as const

export const defaultDomains = ['quorate', 'consul']

export const dnsShape = {
  listenMultiaddress: addresses(
    ['/ip4/127.0.0.1/udp/8600'],
    'The addresses on which DNS queries are answered, over UDP and TCP. `[]`: none. An address that is in use is left out, with a warning.'
  ),
  domains: texts(defaultDomains, 'The domains of the names. Reverse lookups answer with the first.', {
    nonEmpty: true,
    omit: true
  }),
  ttlMs: duration('0s', 'How long callers may remember an answer.', { zero: true, omit: true })
} as const

/**
 * The settings that all HTTP APIs except the IPFS proxy have. Durations are in milliseconds, and paths are absolute or
 * undefined.
 */
export type HttpApiSection = Values<typeof pinsvcapiShape>
/** The values of `api.gateway`. */
export type GatewaySection = Values<typeof gatewayShape>
/** The values of `api.restapi`. */
export type RestApiSection = Values<typeof restapiShape>
/** The values of `api.ipfsproxy`. */
export type IpfsProxySection = Values<typeof ipfsproxyShape>

/** The values of `api.dns`. */
export type DnsSection = Values<typeof dnsShape>

export function dnsRules({ listenMultiaddress, domains }: DnsSection): readonly KeyFault[] {
  const address = listenMultiaddress.find((address) => !/^\/ip[46]\/[^/]+\/udp\/\d+$/.test(address))
  const domain = domains.find((domain) => !/^[a-z\d-]{1,63}(?:\.[a-z\d-]{1,63})*\.?$/i.test(domain))
  return [
    ...(address === undefined
      ? []
      : [{ key: 'listen_multiaddress', reason: `${address} must be like /ip4/127.0.0.1/udp/8600` }]),
    ...(domain === undefined ? [] : [{ key: 'domains', reason: `${JSON.stringify(domain)} is not a domain` }])
  ]
}

/**
 * Checks the listen addresses of an HTTP API, and the rules that involve several of its keys. Returns at most one
 * fault.
 */
export function httpRules(api: HttpApiSection): readonly KeyFault[] {
  const stranger = Object.keys(api.basicAuthRoles).find((user) => !Object.hasOwn(api.basicAuthCredentials ?? {}, user))
  if (stranger !== undefined)
    return [
      { key: 'basic_auth_roles', reason: `basic_auth_credentials has no password for ${JSON.stringify(stranger)}` }
    ]
  const odd = api.httpListenMultiaddress.find(
    (address) => !/^\/(?:(?:ip4|ip6|dns|dns4|dns6)\/[^/]+\/tcp\/\d+|unix\/.+)$/.test(address)
  )
  if (odd !== undefined)
    return [
      {
        key: 'http_listen_multiaddress',
        reason: `${odd} must be like /ip4/127.0.0.1/tcp/9094 or /unix/run/quorate.sock`
      }
    ]
  const identity = [api.libp2pListenMultiaddress.length > 0, api.id !== '', api.privateKey !== '']
  if (identity.includes(true) && identity.includes(false))
    return [
      {
        key: 'libp2p_listen_multiaddress',
        reason: 'HTTP over libp2p needs libp2p_listen_multiaddress, id and private_key'
      }
    ]
  if ((api.sslCertFile === undefined) === (api.sslKeyFile === undefined)) return []
  const [missing, given] =
    api.sslCertFile === undefined ? ['ssl_cert_file', 'ssl_key_file'] : ['ssl_key_file', 'ssl_cert_file']
  return [{ key: missing, reason: `it is missing, while ${given} is given; HTTPS needs both` }]
}
