/**
 * The `api.*` sections of `service.json`: the HTTP and DNS servers of a peer. Read by `schema.ts`. Most keys are those
 * of IPFS Cluster.
 */

import { accessRoles } from '@quorate/client/api'
import * as z from 'zod'
import { parseRange } from '../addresses/address-range.ts'
import { tcpRule } from '../addresses/listen-options.ts'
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
import { retiredProxyKeys } from './retired-keys.ts'

/** Response headers that web pages of other origins may read, as in IPFS Cluster. */
const exposedHeaders = ['Content-Type', 'X-Stream-Output', 'X-Chunked-Output', 'X-Content-Length']

const anonymousRole = (meaning: string) =>
  choice(['default', 'none', ...accessRoles], 'default', meaning, { omit: true })

const timeouts = {
  readTimeoutMs: duration('0s', 'Timeout for reading a whole request. `0s` means no timeout.', { zero: true }),
  readHeaderTimeoutMs: duration('5s', 'Timeout for reading the headers of a request. `0s` means no timeout.', {
    zero: true
  }),
  writeTimeoutMs: duration('0s', 'Timeout for sending a response. `0s` means no timeout.', { zero: true })
}

const maxHeaderBytes = integer(
  4096,
  'Maximum size of the headers of a request, in bytes. The peer allows another 76 KiB for the URL, so that a long pin name fits in it.',
  { min: 4096 }
)

const trustedProxies: Field<readonly string[]> = {
  ...texts(
    [],
    'The [reverse proxies](../secure/reverse-proxy.md) whose `X-Forwarded-*` headers this endpoint trusts.',
    {
      omit: true
    }
  ),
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
    'Maximum number of requests per second from each caller. A caller that has authenticated is identified by its token or user name, and any other caller by its IP address. Requests above the limit are rejected with status 429. 0 means no limit.',
    { min: 0, max: 1_000_000, omit: true }
  ),
  rateLimitBurst: integer(
    0,
    'How many requests a caller that has been idle may send in a burst, before `rate_limit` applies. With 0, the burst size equals `rate_limit`.',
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
    sslCertFile: path(
      '',
      'The TLS certificate, as a PEM file. If this key and `ssl_key_file` are set, the API is served over HTTPS.',
      {
        omit: true
      }
    ),
    sslKeyFile: path('', 'The private key for the certificate in `ssl_cert_file`, as a PEM file.', { omit: true }),
    ...timeouts,
    idleTimeoutMs: duration(
      '2m0s',
      'How long an idle connection stays open. The timeout also applies when a caller stops sending in the middle of a request body. `0s` means no timeout.',
      { zero: true }
    ),
    maxHeaderBytes,
    libp2pListenMultiaddress: addresses(
      [],
      'Additional addresses on which the API is served over libp2p. Callers connect with `quorate-ctl --host /ip4/…/tcp/…/p2p/<id>`. You must also set `id` and `private_key` in this section.',
      { omit: true }
    ),
    id: text(
      '',
      'The peer ID that the API uses on `libp2p_listen_multiaddress`. It must differ from the ID that the peer has in the cluster.',
      { omit: true }
    ),
    privateKey: text('', 'The private key that belongs to `id`, in base64 as in `identity.json`.', {
      omit: true,
      secret: true
    }),
    basicAuthCredentials: credentials(
      'User names and passwords for HTTP basic authentication. `null` turns basic authentication off.'
    ),
    basicAuthRoles: roles(
      'The role of each user in `basic_auth_credentials`. The role `read` may only read, `pin` may also add, pin and unpin content, and `admin` may do everything. A user who is not listed here has the role `admin`.'
    ),
    anonymousRole: anonymousRole(
      'The role of callers that send no credentials: `none` (no access), `read`, `pin` or `admin`. It applies to every account and every machine. The value `default` means `none` if `basic_auth_credentials` is set, and otherwise admits only [the admins of this machine](../secure/cluster.md#who-needs-a-token). The [policy of the cluster](../secure/cluster.md#one-policy-for-the-cluster) can close every API except the gateway.'
    ),
    httpLogFile: path('', 'The access log, a file with one line for each request.', { omit: true }),
    auditLogFile: path('', 'The audit log, a file with one JSON object for each request that needs the role `admin`.', {
      omit: true
    }),
    auditLogMegabytes: integer(
      100,
      'Maximum size of the audit log, in megabytes. When the log is full, its older half is deleted.',
      {
        min: 1,
        omit: true
      }
    ),
    headers: textListMap('HTTP headers that the API adds to every response.'),
    allowedHosts: texts(
      [],
      'Host names under which callers may reach this API, in addition to [IP addresses and local names](http-api.md#access-control). `*.example.org` allows all names in that domain, and `*` allows any name. The host name is not checked if the API uses HTTPS or basic authentication.',
      { omit: true }
    ),
    ...clientsShape,
    corsAllowedOrigins: texts(
      [],
      'The origins of web pages that may call the API from a browser (CORS), such as `https://app.example.org`. An entry that contains the wildcard `*` gives read-only access. To let a page make changes, list its exact origin.'
    ),
    corsAllowedMethods: texts(
      ['GET'],
      'The HTTP methods that web pages from `cors_allowed_origins` may use. With any other method, the browser does not let the page read the response.'
    ),
    corsAllowedHeaders: texts(
      [],
      'The request headers that web pages from `cors_allowed_origins` may send. With `[]`, they may send `Accept`, `Content-Type` and `X-Requested-With`.'
    ),
    corsExposedHeaders: texts(
      exposedHeaders,
      'The response headers that web pages from `cors_allowed_origins` may read.'
    ),
    corsAllowCredentials: boolean(true, 'Whether web pages from `cors_allowed_origins` may send credentials.'),
    corsMaxAgeMs: duration('0s', 'How long a browser may cache the CORS settings of the API.', { zero: true })
  } as const
}

export const restapiShape = {
  ...httpShape('/ip4/127.0.0.1/tcp/9094'),
  publicUrl: publicUrl(
    'The URL at which browsers reach this API, including any path prefix of a reverse proxy. [Upload URLs](../secure/cluster.md#upload-urls) begin with this URL. If the key is empty, upload URLs begin with the address that the caller used to reach the API. You need not add the host of this URL to `allowed_hosts`.'
  ),
  ui: boolean(true, 'Whether the API serves the [web page](../start/web-page.md) at `/ui/`.', { omit: true })
} as const
export const pinsvcapiShape = httpShape('/ip4/127.0.0.1/tcp/9097')

export const ipfsproxyShape = {
  listenMultiaddress: addresses(['/ip4/127.0.0.1/tcp/9095'], 'The addresses that the proxy listens on.'),
  nodeMultiaddress: address(
    '/ip4/127.0.0.1/tcp/5001',
    'The address of the Kubo RPC API to which the proxy forwards requests, if the peer uses Kubo.'
  ),
  nodeHttps: boolean(false, 'Whether the proxy connects to Kubo over HTTPS.', { omit: true }),
  logFile: path('', 'The access log, a file with one line for each request.', { omit: true }),
  ...timeouts,
  idleTimeoutMs: duration('1m0s', 'How long an idle connection stays open. `0s` means no timeout.', { zero: true }),
  maxHeaderBytes,
  anonymousRole: anonymousRole(
    'The role of callers that send no access token: `none` (no access), `read`, `pin` or `admin`. It applies to every account and every machine. The value `default` admits only [the admins of this machine](../secure/cluster.md#who-needs-a-token). The [policy of the cluster](../secure/cluster.md#one-policy-for-the-cluster) can close the proxy.'
  ),
  allowedHosts: texts(
    [],
    'Host names under which callers may reach the proxy, in addition to [IP addresses and local names](http-api.md#access-control). `*.example.org` allows all names in that domain, and `*` allows any name.',
    { omit: true }
  ),
  ...clientsShape,
  corsAllowedOrigins: texts(
    [],
    'The origins of web pages that may call the proxy from a browser (CORS), such as `https://app.example.org`. Entries that contain `*` are ignored. If the peer uses Kubo, Kubo also applies its own list of origins, from its setting `API.HTTPHeaders`.',
    { omit: true }
  ),
  ...retiredProxyKeys,
  reportedVersion: {
    ...text(
      '',
      'The version that the proxy reports for `ipfs version`. Set it if a client checks the version. For example, `ipfshttpclient` 0.7.0 requires `0.7.0`, and other clients require a recent Kubo version. By default, a peer with the embedded node reports Quorate’s version, and a peer that uses Kubo reports Kubo’s version.',
      { omit: true }
    ),
    // The `ipfs` command refuses to talk to a server whose version has a different format.
    schema: z.string().regex(/^(?:(?:0|[1-9]\d*)(?:\.(?:0|[1-9]\d*)){2}(?:-[\dA-Za-z-]+(?:\.[\dA-Za-z-]+)*)?)?$/),
    allowed: 'a version such as 0.40.1'
  },
  extractHeadersExtra: texts(
    [],
    'The names of HTTP headers that the proxy copies from Kubo. The proxy adds them to the responses of commands that it handles itself, such as `pin/add`.',
    { omit: true }
  ),
  extractHeadersPath: text(
    '/api/v0/version',
    'The path that the proxy requests from Kubo to get the values of the headers in `extract_headers_extra`.',
    { omit: true }
  ),
  extractHeadersTtlMs: duration(
    '5m0s',
    'How long the proxy caches the values of the headers in `extract_headers_extra`. `0s` caches them forever.',
    { zero: true, omit: true }
  )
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
    'The addresses that the API listens on. `[]` turns the API off. If any of the addresses is already in use, the peer logs a warning and runs without this API.'
  )
} as const

export const gatewayShape = {
  ...omitted({
    ...httpShape(''),
    corsAllowedOrigins: texts(['*'], 'Origins of the web pages that may read content through the gateway.'),
    corsAllowedMethods: texts(
      ['GET', 'HEAD', 'OPTIONS'],
      'The HTTP methods that web pages from `cors_allowed_origins` may use. With any other method, the browser does not let the page read the response.'
    ),
    corsAllowedHeaders: texts(
      ['Accept', 'Content-Type', 'Range', 'User-Agent', 'X-Requested-With'],
      'The request headers that web pages from `cors_allowed_origins` may send.'
    ),
    corsExposedHeaders: texts(
      [...exposedHeaders, 'Content-Length', 'Content-Range', 'X-Ipfs-Path', 'X-Ipfs-Roots'],
      'The response headers that web pages from `cors_allowed_origins` may read.'
    ),
    publicUrl: publicUrl(
      'The URL at which browsers reach [the gateway](../start/host-for-others.md#5-give-the-gateway-a-domain-of-its-own). Quorate’s web page uses this URL for its links to content. If the host name in this URL is also listed in `subdomain_hosts`, those links use a subdomain for each CID. You need not add the host name to `allowed_hosts`.'
    ),
    subdomainHosts: texts(
      [],
      'Host names, without a port, for which the gateway serves each CID and IPNS name on [its own subdomain](endpoints.md#host-names), as it does for `localhost`. You need not add these names to `allowed_hosts`.'
    )
  }),
  httpListenMultiaddress: addresses(
    ['/ip4/127.0.0.1/tcp/8080'],
    'The addresses that the gateway listens on. `[]` turns the gateway off. If any of the addresses is already in use, the peer logs a warning and runs without the gateway.'
  )
} as const

export const defaultDomains = ['quorate', 'consul']

export const dnsShape = {
  listenMultiaddress: addresses(
    ['/ip4/127.0.0.1/udp/8600'],
    'The addresses on which the peer answers DNS queries, over both UDP and TCP. `[]` turns DNS off. If an address is already in use, the peer logs a warning and skips that address.'
  ),
  domains: texts(
    defaultDomains,
    'The domains under which nodes and services have DNS names, as in `web.service.quorate`. Reverse lookups return names in the first domain of the list.',
    {
      nonEmpty: true,
      omit: true
    }
  ),
  ttlMs: duration('0s', 'The TTL of DNS responses, which is how long resolvers may cache them.', {
    zero: true,
    omit: true
  })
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

export function ipfsproxyRules({ listenMultiaddress }: IpfsProxySection): readonly KeyFault[] {
  const overNetwork = listenMultiaddress.filter((address) => !address.startsWith('/unix/'))
  return tcpRule('listen_multiaddress', overNetwork, '/ip4/127.0.0.1/tcp/9095')
}
