/** Generates small sites, and requests for them, for `kubo-sites.scaled.e2e.ts`. Each character of a name or a file is one byte. */

import { MEDIA_EXTENSIONS, PAGES, SAMPLES, utf8, WEB_EXTENSIONS } from './sample-files.ts'

/** Files by their paths. */
export type Site = ReadonlyMap<string, string>

export interface SiteRequest {
  readonly via: 'path' | 'subdomain' | 'dnslink'
  readonly method: 'GET' | 'HEAD'
  /** Escaped, and below the root of the site. */
  readonly path: string
  readonly search: string
  readonly headers: Readonly<Record<string, string>>
}

const NAMES = ['a b', utf8('größe'), 'a+b', 'a%20b', 'a&b=c', '@me', 'a,b;c', 'v1.2', '.hidden', 'q?', 'x#y', 'a:b']
const DIRECTORIES = ['', '', 'docs/', 'docs/v1.js/', 'a b/', 'bare/']

/** Each rule with paths that it is meant for. */
const RULES: readonly (readonly string[])[] = [
  ['/was /index.html', '/was', '/was/'],
  ['/found/ /docs/ 302', '/found', '/found/'],
  ['/other\t/docs?from=rule&id=1\t303', '/other'],
  ['/part /docs/#top 307', '/part'],
  ['/away/* https://example.org/new/:splat 308', '/away', '/away/a/b/', '/away/a%20b', '/away/@me,you:1+1=2'],
  ['/away /docs/ 302', '/away'],
  ['/native ipfs://bafkqaaa/a', '/native'],
  ['/named/* ipns://example.org/:splat 302', '/named/a'],
  ['/loud HTTPS://example.org/a', '/loud'],
  ['/host //example.org/a', '/host'],
  ['/untidy /docs//a/../b/', '/untidy'],
  [utf8('/über /größe'), '/%C3%BCber'],
  ['/posts/:year/:title /p/:year-:title.html', '/posts/2024/hi', '/posts/2024', '/posts/1/caf%C3%A9', '/posts/1/2/3'],
  ['/user/:user-id /u/:user-id_page', '/user/7'],
  ['/search/:word /?q=:word 302', '/search/cats'],
  ['/strip/* /:splat', '/strip/a/b', '/strip/%2Fexample.org', '/strip/%5Cexample.org'],
  ['/swap/:first/* /:splat/:first', '/swap/example.org', '/swap/a/b'],
  ['/app/* /index.html 200', '/app', '/app/users/7', '/app/a%2Fb', '/app/https%3A%2F%2Fa.org%2F'],
  [
    '/app/* /index.html 200',
    '/app/j.doe',
    '/app/main.js',
    '/app/caf%E9',
    '/app/[id]/a|b',
    `/app/${'long'.repeat(400)}`
  ],
  ['/manual/* /docs/:splat 200', '/manual/index.html', '/manual/none', '/manual/v1.js', '/manual/v1.js/'],
  ['/home / 200', '/home', '/home/'],
  ['/list /bare 200', '/list/'],
  ['/feed.xml /feed 200', '/feed.xml'],
  ['/escaped /100%25 200', '/escaped'],
  ['/dotted /docs/../index.html 200', '/dotted'],
  ['/proxy/* https://example.org/:splat 200', '/proxy/a'],
  ['/gone/* /404.html 410', '/gone/a'],
  ['/blocked /feed 451', '/blocked'],
  ['/lost /none.html 404', '/lost'],
  ['/index.html /docs/', '/index.html'],
  ['/star* /docs/', '/star', '/stars'],
  ['  # caf\xe9 /a /b 999', '/a']
]
const LAST_RULES = ['', '/* /index.html 200', '/* /404.html 404']
const INVALID_RULES = ['/a', '/a /b 301!', '/a /b 418', 'a /b', '/a b', '/a mailto:a@example.org', '/a /b 301 Role=x']
const ROUTES = ['/', '/none', '/none/deep/', '/docs', '/docs/', '/bare', '/bare/', '/a%20b', '/docs/v1.js', '/100%']
const ODD_ROUTES = ['/index.html/', '/index.html/below', '/docs%2Findex.html', '/docs//index.html', '/ipfs/none']

const SEARCHES = (
  'id=7 b=2&a=1&b=0 q=a+b%20c%26 flag q=caf%E9 next=/a?b format=csv format=webp format= format=constructor format=JSON ' +
  'format=json format=raw filename= filename=a.txt filename=a.html filename=none download=true go-get=1 uri=a'
).split(' ')
const ACCEPTS = [
  '*/*',
  'text/html,application/xhtml+xml,application/xml;q=0.9,image/avif,image/webp,*/*;q=0.8,application/signed-exchange;v=b3;q=0.7',
  'image/avif,image/webp,image/svg+xml,image/*,*/*;q=0.8',
  'video/webm,video/ogg,video/*;q=0.9,application/ogg;q=0.7,*/*;q=0.5',
  'application/json, text/plain, */*',
  'application/vnd.ipld.raw'
]
const RANGES = ['0-', '0-1', '2-5', '-3', '1-', '0-1,3-4', '99999-', '5-2'].map((range) => `bytes=${range}`)

/** Escapes what browsers escape in a path. */
const escaped = (path: string): string =>
  path.replace(/[^\w/.+&=@,;:-]/g, (byte) => `%${Buffer.from(byte, 'latin1').toString('hex').toUpperCase()}`)

/** Every sample without an extension, and every extension. */
export const ALL_TYPES: Site = new Map([
  ...SAMPLES.map((content, at) => [`sample-${at}`, content] as const),
  ...PAGES.map((content, at) => [`page-${at}.html`, content] as const),
  ...[...WEB_EXTENSIONS, ...MEDIA_EXTENSIONS].map((extension) => [`a.${extension}`, '\x01\x02'] as const)
])

/** @param random - returns numbers from 0 to below 1 */
export function generateSite(random: () => number, requestCount: number): { site: Site; requests: SiteRequest[] } {
  const pick = <T>(items: readonly T[]): T => items[Math.floor(random() * items.length)]!
  const page = (name: string): [string, string] => [name, `${pick(PAGES)}<!-- ${name} -->`]
  const site = new Map(['index.html', '404.html', 'docs/index.html', 'docs/v1.js/index.html', '100%25'].map(page))
  site.set('feed', '<b>news</b>').set('bare/empty', '').set('a b/a.txt', 'text')
  for (let count = 0; count < 8; count++)
    site.set(`${pick(DIRECTORIES)}${pick(NAMES)}-${count}${pick(['', `.${pick(WEB_EXTENSIONS)}`])}`, pick(SAMPLES))
  const rules = Array.from({ length: 16 }, () => pick(RULES))
  const lines = [...rules.map(([rule]) => rule), pick(LAST_RULES), random() < 0.1 ? pick(INVALID_RULES) : '']
  if (random() < 0.9) site.set('_redirects', lines.join(pick(['\n', '\r\n', '\n\n'])))

  const files = [...site.keys()].filter((path) => path !== '_redirects').map((path) => `/${escaped(path)}`)
  const ruled = rules.flatMap((rule) => rule.slice(1))
  const requests = Array.from(
    { length: requestCount },
    (): SiteRequest => ({
      via: pick(['path', 'subdomain', 'subdomain', 'dnslink', 'dnslink'] as const),
      method: random() < 0.15 ? 'HEAD' : 'GET',
      path: pick(pick([files, files, ruled, ruled, ruled, ruled, ROUTES, [...ROUTES, ...ODD_ROUTES]])),
      search: random() < 0.5 ? `?${pick(SEARCHES)}` : '',
      headers: { ...(random() < 0.5 && { accept: pick(ACCEPTS) }), ...(random() < 0.15 && { range: pick(RANGES) }) }
    })
  )
  return { site, requests }
}
