/** `events`: prints the cluster's events until the user interrupts it. `ipfs-cluster-ctl` has no equivalent. */

import {
  type ClusterEvent,
  clusterEventCodec,
  type EventMember,
  type EventType,
  encodeJson,
  eventTypes
} from '@quorate/client'
import type { Command } from '../command.ts'
import { CtlError } from '../io.ts'
import { printable } from '../layout.ts'

export const command: Command = {
  examples: ['events --types pin,unpin'],
  options: {
    types: {
      type: 'string',
      default: '',
      describe: `Print only these events, separated by commas: ${eventTypes.join(', ')}`
    },
    after: { type: 'string', default: '', describe: 'Begin after this log index, which --enc=json prints as "index"' }
  },
  run: async (args, { client, io, json, signal }) => {
    const types = args.text('types').split(',').filter(Boolean).map(readType)
    const after = args.text('after') === '' ? undefined : args.integer('after')
    const query = { signal, ...(types.length > 0 && { types }), ...(after !== undefined && { after }) }
    try {
      for await (const { event, index } of client.events(query)) {
        // Print each event on a single line, so that the endless stream can be processed line by line.
        if (json) await io.writeOut(`${encodeJson({ index, event: clusterEventCodec.encode(event) })}\n`)
        else await io.writeOut(`${new Date().toISOString()} ${printable(describe(event))}\n`)
      }
    } catch (error) {
      // Ctrl-C is the normal way to stop this command, so it is not an error.
      if (!signal.aborted) throw error
    }
  }
}

function readType(name: string): EventType {
  const type = eventTypes.find((known) => known === name.trim())
  if (type !== undefined) return type
  throw new CtlError(`option --types knows no event ${JSON.stringify(name)}, only ${eventTypes.join(', ')}`)
}

const named = (name: string): string => (name === '' ? '' : ` | ${name}`)

const describeMember = ({ id, peername, role, status, draining }: EventMember): string =>
  `${peername || id} (${role}) ${status}${draining ? ', draining' : ''}`

/** Formats an event as one line of text. */
function describe(event: ClusterEvent): string {
  switch (event.type) {
    case 'state': {
      // The member list is empty if the caller is an owner, because owners get no information about peers.
      if (event.members.length === 0) return `state: ${event.pins} pins`
      const members = event.members.map(describeMember).join('; ')
      return `state: ${event.pins} pins, leader ${event.leader ?? 'none'}, ${event.alerts.length} alerts. Members: ${members}`
    }
    case 'restored':
      return 'changes are missing here: list the pins again'
    case 'pin':
      return `pin ${event.pin.cid}${named(event.pin.name)}`
    case 'unpin':
      return `unpin ${event.cid}${named(event.name)}`
    case 'copy':
      return `copy ${event.cid}${named(event.name)}: ${event.status}${event.error && `: ${event.error}`}`
    case 'member':
      return `member ${describeMember(event.member)}`
    case 'leader':
      return event.leader === undefined ? 'there is no leader' : `leader ${event.leader}`
    case 'alert':
      return `${event.raised ? 'alert' : 'alert cleared'}: ${event.alert.peer}: ${event.alert.value}`
    case 'stats': {
      const { pins, pinsPerSecond, commitLatencyMs, copies, peers } = event
      const latency = commitLatencyMs === undefined ? '' : `, commits take ${commitLatencyMs.toFixed(1)} ms`
      const states = Object.entries(copies).flatMap(([status, count]) => (count === 0 ? [] : [`${count} ${status}`]))
      const lag = Math.max(0, ...peers.map(({ lagEntries = 0 }) => lagEntries))
      return `${pins} pins, ${pinsPerSecond.toFixed(1)} new per second${latency}; copies: ${states.join(', ') || 'none'}; longest lag ${lag} entries`
    }
  }
}
