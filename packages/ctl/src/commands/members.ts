/**
 * `members`: lists the nodes that gossip knows, in the format of `consul members`. `ipfs-cluster-ctl` has no
 * equivalent.
 */

import { type GroupMember, groupMemberCodec } from '@quorate/client'
import { parseOption } from '../arguments.ts'
import type { Command } from '../command.ts'
import { likeConsul, printColumns } from '../consul.ts'
import { exitCodes, QuietExit } from '../io.ts'

const row = (member: GroupMember): string[] => [
  member.name,
  member.address,
  member.status,
  member.storing === undefined ? member.role : 'storing',
  member.build,
  member.protocol,
  member.datacenter
]

const detailedRow = (member: GroupMember): string[] => {
  const tags = {
    ...member.tags,
    build: member.build,
    dc: member.datacenter,
    id: member.id,
    role: member.role,
    ...(member.storing && { storing: member.storing }),
    ...(member.noPrivate && { no_private: member.noPrivate })
  }
  const text = Object.entries(tags)
    .map(([key, value]) => `${key}=${value}`)
    .sort()
    .join(',')
  return [member.name, member.address, member.status, text]
}

const NO_POOL_ON_CLIENT = 'This node is a client, and only servers are in the wide-area pool. Ask a server.'
const NO_POOL_ON_SERVER =
  'This server is not in the wide-area pool. Join it with `quorate-ctl join --wan <address>`, or set cluster.datacenter and restart it. ' +
  'If that is set, its port is taken or turned off: see its log.'

/** Sorts servers before clients, and then by name. */
const order = (a: GroupMember, b: GroupMember): number =>
  a.role === b.role ? (a.name < b.name ? -1 : 1) : a.role === 'server' ? -1 : 1

export const command: Command = {
  examples: ['members', 'members --wan'],
  options: {
    wan: { type: 'boolean', describe: 'List the servers of all datacenters' },
    detailed: { type: 'boolean', describe: 'Show all tags of the nodes' },
    status: { type: 'string', describe: 'Show only nodes whose status matches this regular expression' }
  },
  run: likeConsul('retrieving members', async (args, context) => {
    const { client, signal } = context
    const pattern = parseOption('--status', args.text('status'), (text) => new RegExp(text))
    const all = await Array.fromAsync(client.members({ signal, wan: args.flag('wan') }))
    if (all.length === 0 && args.flag('wan')) {
      const { role } = await client.agent({ signal })
      await context.io.writeErr(`${role === 'client' ? NO_POOL_ON_CLIENT : NO_POOL_ON_SERVER}\n`)
    }
    const found = all.filter(({ status }) => pattern.test(status))
    if (found.length === 0) throw new QuietExit(exitCodes.refused)
    found.sort(order)
    if (args.flag('detailed'))
      await printColumns(context, groupMemberCodec, found, ['Node', 'Address', 'Status', 'Tags'], detailedRow)
    else {
      const header = ['Node', 'Address', 'Status', 'Type', 'Build', 'Protocol', 'DC']
      await printColumns(context, groupMemberCodec, found, header, row)
    }
  })
}
