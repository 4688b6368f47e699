/** The gateway answers generated requests for generated sites as a real Kubo does, except for the differences that are listed here. */

import assert from 'node:assert/strict'
import { mkdir, writeFile } from 'node:fs/promises'
import { type IncomingMessage, request } from 'node:http'
import { dirname, join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { after, before, describe, it } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { randomOf } from '../../../packages/ipfs/test/embedded/store/churn.ts'
import { serveDns } from '../../../packages/service/test/features/names/fixtures.ts'
import { Daemon, freePort } from '../support/daemon.ts'
import { ALL_TYPES, generateSite, type SiteRequest } from '../support/generated-sites.ts'
import { Kubo, withoutKubo } from '../support/kubo.ts'
import { MEDIA_EXTENSIONS } from '../support/sample-files.ts'
import { tier } from '../support/tier.ts'

const SEED = Number(process.env.QUORATE_SEED ?? 1)
const [SITES, REQUESTS] = tier === 'release' ? [100, 300] : [14, 100]

interface Answer {
  readonly status: number
  readonly location?: string | undefined
  readonly type?: string | undefined
  readonly range?: string | undefined
  readonly body?: string
}

interface Case {
  readonly asked: SiteRequest
  readonly ours: Answer
  readonly theirs: Answer
  /** Kubo's answer to a changed request. The change stays for the following differences. `url=a` stands for `uri=a`. */
  readonly askKubo: (change: Partial<SiteRequest>) => Promise<Answer>
}

const UTF8_TEXT = 'text/plain; charset=utf-8'
const IS_OTHER_CHARSET = /iso-8859|Shift_JIS|windows-1252|koi8|caf\xe9/i
const withoutRange = ({ headers: { range: _, ...headers } }: SiteRequest): Partial<SiteRequest> => ({ headers })
const relocated = (answer: Answer, from: string | RegExp, to: string): Answer =>
  answer.location === undefined ? answer : { ...answer, location: answer.location.replace(from, to) }

/** By their reasons. Each returns what it makes of Kubo's answer, or false if it does not apply. The result must be our answer. */
const DIFFERENCES: Readonly<Record<string, (it: Case) => Answer | false | Promise<Answer | false>>> = {
  'A route of a site may have the parameter `uri`': ({ asked, askKubo }) =>
    asked.search === '?uri=a' && askKubo({ search: '?url=a' }),
  'A request that accepts any type besides JSON gets the rules of the site': ({ asked, askKubo }) =>
    asked.headers.accept?.startsWith('application/json,') === true &&
    askKubo({ headers: { ...asked.headers, accept: '*/*' } }),
  'An invalid range is ignored (RFC 9110)': ({ asked, askKubo }) =>
    asked.headers.range === 'bytes=5-2' && askKubo(withoutRange(asked)),
  'Two slashes in a path count as one, without a redirect': ({ asked, askKubo }) =>
    /(?:\/|%2F){2}/.test(asked.path) &&
    askKubo({ path: asked.path.replace(/(?:\/|%2F){2}/g, '/').replace(/%2F$/, '') }),
  '`/app/*` also takes `/app` if no rule matches': async ({ asked, theirs, askKubo }) =>
    theirs.status === 404 &&
    theirs.body === undefined &&
    /^\/(?:app|away|swap\/example.org)$/.test(asked.path) &&
    relocated(await askKubo({ path: `${asked.path}/SPLAT` }), /SPLAT\/?/, ''),
  'The redirect to a directory keeps the query as it is, and does not escape it twice': ({ asked, theirs }) =>
    theirs.location?.includes(`${asked.path.replace('%2F', '/')}/?`) === true &&
    relocated(theirs, /\?.*/, asked.search),
  'The page of a rule has the type of its own name, if that has one': ({ asked, theirs, askKubo }) =>
    theirs.type !== undefined && /(?:main\.js|\.org)$/.test(asked.path) && askKubo({ path: `${asked.path}.html` }),
  'A rule that would fetch a page from another site is an error of the site, not of the request': ({ asked, theirs }) =>
    asked.path === '/proxy/a' && theirs.status === 400 && { status: 500 },
  'A backslash of a request stays escaped, because browsers would read the next name as a host': ({ theirs }) =>
    relocated(theirs, '\\', '%5C'),
  'HEAD of a listing has the headers of GET': ({ asked, ours, theirs }) =>
    asked.method === 'HEAD' && theirs.status === 200 && ours.body === 'a listing' && theirs.type === undefined && ours,
  'A range of an empty file is ignored': ({ asked, ours, askKubo }) =>
    'range' in asked.headers &&
    ours.status === 200 &&
    ours.body === '' &&
    [UTF8_TEXT, 'application/vnd.ipld.raw'].includes(ours.type!) &&
    askKubo(withoutRange(asked)),
  'A range of more last bytes than the file has is the whole file (RFC 9110)': ({ asked, theirs, askKubo }) =>
    asked.headers.range === 'bytes=-3' &&
    (theirs.status === 500 || theirs.body?.includes('negative start bigger') === true) &&
    askKubo({ headers: { ...asked.headers, range: 'bytes=0-' } }),
  'The host of a site serves other blocks under `/ipfs/`': ({ asked: { via, path, search, headers } }) =>
    via === 'dnslink' &&
    path === '/ipfs/none' &&
    /raw$/.test(search === '?format=raw' ? search : (headers.accept ?? '')) && { status: 400 },
  'A part of a file has the type of the whole': async ({ asked, theirs, askKubo }) =>
    theirs.status === 206 && { ...theirs, type: (await askKubo(withoutRange(asked))).type },
  'Text in UTF-8 that declares nothing else is sent as UTF-8': ({ ours, theirs }) =>
    ours.type === `${theirs.type}; charset=utf-8` &&
    !IS_OTHER_CHARSET.test(theirs.body ?? '') && { ...theirs, type: ours.type },
  'The tables of machines differ in their names for a format of audio, video, images or fonts': ({
    asked,
    ours,
    theirs
  }) =>
    MEDIA_EXTENSIONS.some((extension) => asked.path === `/a.${extension}`) &&
    /^(?:audio|video|image|font)\//.test(ours.type ?? '') &&
    (theirs.type === 'audio/webm' ||
      [ours.type?.split('/')[0], 'application'].includes(theirs.type?.split('/')[0])) && { ...theirs, type: ours.type },
  'Tables, scripts and lines of JSON without an extension are plain text, which browsers show': ({ theirs }) =>
    /^(?:text\/csv|text\/x-shellscript|application\/x-ndjson)$/.test(theirs.type ?? '') && {
      ...theirs,
      type: UTF8_TEXT
    }
}

const asBrowsersRead = (location: string): string =>
  location
    .replace(/^\w+:/, (scheme) => scheme.toLowerCase())
    .replace(/%[\da-f]{2}/g, (hex) => hex.toUpperCase())
    .replaceAll(' ', '%20')

/** Leaves out the texts of errors and listings, which each gateway words itself. */
async function ask(port: string, host: string, path: string, { method, headers }: SiteRequest): Promise<Answer> {
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request({ host: '127.0.0.1', port, path, method, headers: { ...headers, host } }, resolve)
      .on('error', reject)
      .end()
  })
  const body = (await buffer(response)).toString('latin1')
  const {
    statusCode: status = 0,
    headers: { location, etag, 'content-type': type, 'content-range': range }
  } = response
  if (location !== undefined) return { status, location: asBrowsersRead(location) }
  if (etag?.includes('DirIndex') === true) return { status, body: 'a listing' }
  if (status >= 400 && (etag === undefined || status === 416)) return { status }
  return { status, type, range, body }
}

describe('sites', { skip: withoutKubo }, () => {
  const random = randomOf(SEED)
  const generated = Array.from({ length: SITES }, () => generateSite(random, REQUESTS))
  generated.push({
    site: new Map([['empty', '']]),
    requests: [{ via: 'path', method: 'GET', path: '/empty', search: '?format=raw', headers: { range: 'bytes=-3' } }]
  })
  const sites = [...generated.map(({ site }) => site), ALL_TYPES]
  /** By the path below the folder of all sites. */
  const cids = new Map<string, string>()
  const used = new Set<string>()
  let kubo: Kubo
  let peer: Daemon
  let dns: Awaited<ReturnType<typeof serveDns>>
  let port: string

  before(async () => {
    const zone: Record<string, string[][]> = {}
    dns = await serveDns(zone)
    port = String(await freePort())
    const rpc = await freePort()
    const env = {
      CLUSTER_DNSSERVERS: dns.address,
      CLUSTER_GATEWAY_ALLOWEDHOSTS: '*',
      CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${port}`,
      CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${rpc}`
    }
    peer = (await Daemon.init({ name: 'peer', env })).start()
    kubo = await Kubo.init()
    const top = join(kubo.folder, 'sites')
    for (const [at, site] of sites.entries())
      for (const [path, content] of site) {
        const file = join(top, String(at), Buffer.from(path, 'latin1').toString())
        await mkdir(dirname(file), { recursive: true })
        await writeFile(file, content, 'latin1')
      }
    // Some files have several blocks.
    const added = await kubo.ipfs('add', '-r', '--hidden', '--cid-version=1', '--chunker=size-8192', top)
    for (const [, cid, path] of added.matchAll(/^added (\S+) sites\/?(.*)$/gm)) cids.set(path!, cid!)
    const links = sites.map((_, at) => [`site${at}.test`, `/ipfs/${cids.get(String(at))}`])
    for (const [name, path] of links) zone[`_dnslink.${name}`] = [[`dnslink=${path}`]]
    // With this, Kubo asks no DNS server.
    process.env.IPFS_NS_MAP = links.map((link) => link.join(':')).join()
    await Promise.all([kubo.start(), peer.ready()])
    const body = new FormData()
    body.append('file', await (await fetch(`${kubo.gateway}/ipfs/${cids.get('')}?format=car`)).blob(), 'sites.car')
    const imported = await fetch(`http://127.0.0.1:${rpc}/api/v0/dag/import`, { method: 'POST', body })
    assert.match(await imported.text(), new RegExp(cids.get('')!))
  })
  after(async () => {
    await peer?.remove()
    await kubo?.remove()
    dns?.[Symbol.dispose]()
  })

  /** @returns nothing if the answers agree */
  async function compare(root: string, asked: SiteRequest): Promise<string[]> {
    const cid = cids.get(root)
    const send = (to: string, sent: SiteRequest): Promise<Answer> => {
      const host = { path: '127.0.0.1', subdomain: `${cid}.ipfs.localhost:8080`, dnslink: `site${root}.test` }[sent.via]
      return ask(to, host, (sent.via === 'path' ? `/ipfs/${cid}` : '') + sent.path + sent.search, sent)
    }
    let changed = asked
    const askKubo: Case['askKubo'] = async (change) => {
      changed = { ...changed, ...change }
      return relocated(await send(new URL(kubo.gateway).port, changed), 'url=a', 'uri=a')
    }
    const [ours, first] = await Promise.all([send(port, asked), askKubo({})])
    let theirs = first
    for (const [reason, apply] of Object.entries(DIFFERENCES)) {
      if (isDeepStrictEqual(ours, theirs)) break
      const next = await apply({ asked: changed, ours, theirs, askKubo })
      if (next === false || isDeepStrictEqual(next, theirs)) continue
      used.add(reason)
      theirs = next
    }
    if (isDeepStrictEqual(ours, theirs)) return []
    const shown = (value: object): string =>
      JSON.stringify(value, (_, part) => (typeof part === 'string' ? part.slice(0, 90) : part))
    return [`seed ${SEED}, site ${root}: ${shown(asked)}\n  Quorate ${shown(ours)}\n  Kubo    ${shown(theirs)}`]
  }

  it('have files with the types that Kubo gives them, by name and by CID', async () => {
    const faults: string[] = []
    const plain = { via: 'path', method: 'GET', search: '', headers: {} } as const
    for (const name of ALL_TYPES.keys()) {
      faults.push(...(await compare(String(generated.length), { ...plain, path: `/${name}` })))
      if (!name.includes('.')) faults.push(...(await compare(`${generated.length}/${name}`, { ...plain, path: '' })))
    }
    assert.equal(faults.length, 0, faults.join('\n'))
  })

  it('answer as they do on Kubo', async () => {
    const faults: string[] = []
    for (const [at, { requests }] of generated.entries())
      for (const asked of requests) faults.push(...(await compare(String(at), asked)))
    assert.equal(faults.length, 0, faults.join('\n'))
  })

  // Some differences are too rare for the small count.
  if (tier !== 'release') return
  it('show each listed difference', () => {
    assert.deepEqual(
      Object.keys(DIFFERENCES).filter((reason) => !used.has(reason)),
      []
    )
  })
})
