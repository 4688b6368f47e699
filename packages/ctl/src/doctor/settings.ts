/** The `doctor` checks for settings that differ between the servers, and for what mirrors leave out. */

import type { Facts } from './facts.ts'
import { type Finding, listNames, note, warning } from './finding.ts'

export const TREES_NOT_MIRRORED = 'mirrors copy only pins, so trees of files and synced folders are not covered'
export const MIRROR_A_TREE = 'pin a snapshot of it in its datacenter, as docs/start/sync.md shows'

export function unequalSettings({ checks = [], members }: Facts): Finding[] {
  const servers = checks.filter(({ id }) => members.some((member) => member.id === id && member.role === 'server'))
  const all = servers.flatMap(({ name, settings = {} }) =>
    Object.entries(settings).map(([key, value]) => ({ name, key, value }))
  )
  return [...Map.groupBy(all, ({ key }) => key)].flatMap(([key, found]) => {
    const values = [...Map.groupBy(found, ({ value }) => value)].map(
      ([value, some]) => `${value} on ${listNames(some.map(({ name }) => name))}`
    )
    const advice =
      'the result of a request now depends on the server that handles it. Set one value on all servers, and restart them one at a time'
    return values.length < 2
      ? []
      : warning('settings', `the servers disagree about ${key}: ${values.join('; ')}`, advice)
  })
}

export const unmirroredTrees = ({ checks = [] }: Facts): Finding[] =>
  checks.some(({ settings }) => (settings?.['cluster.mirrors'] ?? 'none') !== 'none')
    ? [note('mirrors', TREES_NOT_MIRRORED, `to copy a tree, ${MIRROR_A_TREE}`)]
    : []
