/** The `policy` commands, which show and change the rules that every peer of the cluster obeys. */

import {
  type ClusterPolicy,
  clusterPolicyCodec,
  formatDuration,
  type PolicyMember,
  type PolicyRuleName,
  parsePeerId,
  parseRetention,
  policyRuleNames,
  routes
} from '@quorate/client'
import { parseOption } from '../arguments.ts'
import type { CommandEntry } from '../command.ts'
import { printable } from '../layout.ts'

const OPTIONS: Readonly<Record<PolicyRuleName, string>> = {
  isPrivate: 'private',
  closeApis: 'close-apis',
  keepRemovedMs: 'keep-removed'
}

function parsePeriod(text: string): number {
  const period = parseRetention(text)
  if (period === 'default') throw new SyntaxError('the policy has no default period. To keep nothing, give 0s')
  return period
}

const layoutValue = (value: boolean | number): string =>
  typeof value === 'number' ? formatDuration(value) : value ? 'on' : 'off'

function layoutRule(policy: ClusterPolicy, name: PolicyRuleName): string {
  const value = policy[name]
  const source = policy.chosen[name] === undefined ? 'from the files of the members' : 'chosen by an admin'
  const text =
    value === undefined ? 'undecided until all members are upgraded and running' : `${layoutValue(value)} (${source})`
  return `${OPTIONS[name]}:`.padEnd(14) + text
}

/** Says in what a member differs from the policy. */
function notesOn(policy: ClusterPolicy, { name, id, hasKubo, obeys = {}, error }: PolicyMember): string[] {
  const stricter = policyRuleNames
    .filter((rule) => Number(obeys[rule] ?? 0) > Number(policy[rule] ?? 0))
    .map((rule) => `${OPTIONS[rule]} ${layoutValue(obeys[rule]!)}`)
  return [
    ...(error === '' ? [] : [`has not confirmed the policy: ${error}`]),
    ...(error === '' && stricter.length > 0 ? [`is stricter: ${stricter.join(', ')}`] : []),
    ...(hasKubo && policy.isPrivate === true ? ['uses Kubo, which the policy cannot make private'] : [])
  ].map((text) => printable(`${name || id} ${text}`))
}

const layoutPolicy = (policy: ClusterPolicy): string =>
  [
    ...policyRuleNames.map((name) => layoutRule(policy, name)),
    ...policy.kuboPeers.map((peer) => `admit-kubo:   ${peer}`),
    ...policy.members.flatMap((member) => notesOn(policy, member))
  ].join('\n')

export const commands: readonly CommandEntry[] = [
  {
    name: 'policy set',
    describe: 'Change the policy on all peers, without a restart. The file of a peer can still be stricter',
    examples: ['policy set --private on', 'policy set --keep-removed 72h'],
    options: {
      private: { type: 'string', describe: 'on keeps all IPFS nodes out of the public network, off lets them in' },
      'close-apis': { type: 'string', describe: 'on requires a token or password at all APIs except the gateway' },
      'keep-removed': { type: 'string', describe: 'How long the content of removed pins is kept, such as 72h or 0s' },
      'admit-kubo': { type: 'string', describe: 'The ID of a peer that may use Kubo although the cluster is private' }
    },
    run: async (args, { client, signal, print, warn }) => {
      const flag = (name: string) => (args.has(name) ? args.choice(name, ['on', 'off']) === 'on' : undefined)
      const body = {
        isPrivate: flag('private'),
        closeApis: flag('close-apis'),
        keepRemovedMs: args.has('keep-removed') ? args.parsed('keep-removed', parsePeriod) : undefined,
        admitKubo: args.all('admit-kubo').map((text) => parseOption('admit-kubo', text, parsePeerId))
      }
      await print(clusterPolicyCodec, await client.call(routes.policySet, { body, signal }), layoutPolicy)
      if (body.closeApis === true)
        await warn('the APIs need an access token now. On a server, `quorate-service admin-token` creates one')
    }
  },
  {
    name: 'policy',
    describe: 'Show whether the cluster is private, whether its APIs are closed, and how long it keeps removed content',
    examples: ['policy'],
    run: async (_args, { client, signal, print }) => {
      await print(clusterPolicyCodec, await client.call(routes.policy, { signal }), layoutPolicy)
    }
  }
]
