/** The `doctor` checks for settings that differ between the servers, and for what mirrors leave out. */

import { policyKeys } from '@quorate/client'
import type { Facts } from './facts.ts'
import { type Finding, listNames, note, warning } from './finding.ts'

export const TREES_NOT_MIRRORED = 'mirrors copy only pins, so trees of files and synced folders are not covered'
export const MIRROR_A_TREE = 'pin a snapshot of it in its datacenter, as docs/start/sync.md shows'

const POLICY_OPTIONS: Readonly<Record<string, string>> = {
  [policyKeys.isPrivate]: '--private on|off',
  [policyKeys.closeApis]: '--close-apis on|off',
  [policyKeys.keepRemovedMs]: '--keep-removed PERIOD'
}

/** Reports the members on which the policy of the cluster does not have its effect. */
export function policyExceptions({ checks = [] }: Facts): Finding[] {
  const report = (key: string, message: string, advice: string): Finding[] => {
    const names = checks.filter(({ settings }) => settings?.[key] !== undefined).map(({ name }) => name)
    return names.length === 0 ? [] : [warning('settings', `${message} ${listNames(names)}`, advice)]
  }
  return [
    ...report(
      policyKeys.kubo,
      'the cluster is private, but that has no effect on the Kubo of',
      'keep that Kubo out of the public network, or change to the embedded IPFS node'
    ),
    ...report(
      policyKeys.unknown,
      'the cluster has no policy yet, so only local callers and callers with a token can use',
      'upgrade and start all servers'
    )
  ]
}

export function unequalSettings({ checks = [], members }: Facts): Finding[] {
  const all = checks.flatMap(({ id, name, settings = {} }) => {
    const isServer = members.some((member) => member.id === id && member.role === 'server')
    return Object.entries(settings)
      .filter(([key]) => isServer || key === policyKeys.isPrivate)
      .map(([key, value]) => ({ name, key, value }))
  })
  return [...Map.groupBy(all, ({ key }) => key)].flatMap(([key, found]) => {
    const values = [...Map.groupBy(found, ({ value }) => value)].map(
      ([value, some]) => `${value} on ${listNames(some.map(({ name }) => name))}`
    )
    const advice = Object.hasOwn(POLICY_OPTIONS, key)
      ? `choose for the whole cluster with \`quorate-ctl policy set ${POLICY_OPTIONS[key]}\``
      : 'the result of a request now depends on the server that handles it. Set one value on all servers, and restart them one at a time'
    const who = key === policyKeys.isPrivate ? 'members' : 'servers'
    return values.length < 2
      ? []
      : warning('settings', `the ${who} disagree about ${key}: ${values.join('; ')}`, advice)
  })
}

export const unmirroredTrees = ({ checks = [] }: Facts): Finding[] =>
  checks.some(({ settings }) => (settings?.['cluster.mirrors'] ?? 'none') !== 'none')
    ? [note('mirrors', TREES_NOT_MIRRORED, `to copy a tree, ${MIRROR_A_TREE}`)]
    : []
