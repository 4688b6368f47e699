/** Lists what the running programs offer: commands and flags, routes, configuration keys, variables and metrics. Called by `facts.ts`. */

import { globSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { routes } from '../../packages/client/src/api/routes.ts'
import { jsonKey, type Shape } from '../../packages/config/src/field.ts'
import { keysBelow } from '../../packages/config/src/keys.ts'
import { type SectionSpec, sections } from '../../packages/config/src/schema.ts'
import { pinningRoutes } from '../../packages/service/src/api/pinning-service/pinning-api.ts'
import { metricTable } from '../../packages/service/src/node/telemetry/metrics/table.ts'
import { ctlHelp, serviceHelp } from '../docs/help-text.ts'
import type { Facts } from './type-facts.ts'

/** A key in a table of commands: one whose value is a declaration or a function, or the name of a subcommand. */
const PROXY_COMMAND =
  /(?:^ {2,4}|&& \{ )'?(?!run:)([a-z-]+(?=: command\(|: async \(\{)|[a-z-]+\/[a-z/-]+(?=': [a-z]))/gm

type Fact = readonly [path: string, alternatives: readonly string[]]

const factsOf = (facts: readonly Fact[]): Facts => new Map(facts.map(([path, all]) => [path, new Set(all)]))
const names = (paths: readonly string[]): Facts => factsOf(paths.toSorted().map((path) => [path, []]))

export async function programFacts(root: string): Promise<Map<string, Facts>> {
  /** The first group of each match in the source files. */
  const find = (files: string, pattern: RegExp): string[] =>
    globSync(files, { cwd: join(root, 'packages') }).flatMap((file) =>
      [...readFileSync(join(root, 'packages', file), 'utf8').matchAll(pattern)].map(([, text = '']) => text)
    )
  const specs = Object.values<SectionSpec>(sections)
  return new Map([
    ['quorate-service', factsOf(await commandFacts(serviceHelp))],
    ['quorate-ctl', factsOf(await commandFacts(ctlHelp))],
    ['REST API', factsOf(Object.values(routes).map(({ method, path, query }) => [`${method} ${path}`, asked(query)]))],
    ['Pinning Service API', names(Object.values(pinningRoutes).map(({ method, url }) => `${method} ${url}`))],
    ['IPFS proxy', names(find('kubo-api/src/*.ts', PROXY_COMMAND))],
    ["Consul's HTTP API", names(find('discovery/src/consul/routes/*.ts', /'((?:GET|PUT|DELETE) \/v1\/[^']+)':/g))],
    ['service.json', names(specs.flatMap(({ path, shape }) => keysOf(shape, path.join('.'))))],
    [
      'Environment',
      names([
        ...keysBelow('').flatMap(({ variable }) => variable ?? []),
        ...find('*/src/**/*.ts', /(?:env\.|')((?:QUORATE|IPFS_CLUSTER|CLUSTER)_[A-Z_]*[A-Z])\b/g)
      ])
    ],
    [
      'Metrics',
      factsOf(metricTable.map((metric) => [`${metric.name} (${metric.type})`, 'labels' in metric ? metric.labels : []]))
    ]
  ])
}

/** The flags of a command and of all commands below it, from their help. Flags that the command above has are left out. */
async function commandFacts(
  help: (command: string) => Promise<string>,
  command = '',
  inherited: readonly string[] = []
): Promise<Fact[]> {
  const text = await help(command)
  const flags = [...text.matchAll(/^ {2,6}(-[\w-]+(?:, -[\w-]+)*)/gm)].flatMap(([, all = '']) => all.split(', '))
  const facts: Fact[] = [[command || '(all commands)', flags.filter((flag) => !inherited.includes(flag))]]
  const list = text.match(/^(?:\w+ commands|Commands[\w ]*):\n.*?\n\n/gms)?.join('') ?? ''
  for (const [, below = ''] of list.matchAll(/^ {2}(?:quorate-service )?([a-z-]+(?: [a-z-]+)*)/gm)) {
    if (below.length > command.length) facts.push(...(await commandFacts(help, below, [...inherited, ...flags])))
  }
  return facts
}

/** Valid values for the parameters that some routes require. They are added one by one until the route accepts the query. */
const REQUIRED = Object.entries({
  path: '/ipfs/bafkqaaa',
  from: '/a',
  to: '/b',
  mode: '644',
  period: '0',
  public: 'true',
  at: '2026-01-01T00:00:00Z'
})

/** The names of the query parameters that a route reads. */
function asked(codec: { read(query: URLSearchParams): unknown }, required = 0): string[] {
  const values = Object.fromEntries(REQUIRED.slice(0, required))
  const seen = new Set<string>()
  const query = new URLSearchParams()
  for (const method of ['get', 'getAll', 'has'] as const) {
    const original = query[method].bind(query)
    const watched = (name: string): unknown => {
      seen.add(name)
      return (method === 'get' ? values[name] : undefined) ?? original(name)
    }
    Object.assign(query, { [method]: watched })
  }
  try {
    codec.read(query)
  } catch (error) {
    if (required === REQUIRED.length) throw error
    return asked(codec, required + 1)
  }
  return [...seen].sort()
}

function keysOf(shape: Shape, above: string): string[] {
  return Object.entries(shape).flatMap(([name, entry]) => {
    const key = `${above}.${jsonKey(name, entry)}`
    return entry.kind === 'group' ? keysOf(entry.members, key) : [key]
  })
}
