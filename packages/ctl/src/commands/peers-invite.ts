/** `peers invite`: lets a new machine join the cluster without its secret. Not a command of `ipfs-cluster-ctl`. */

import { formatTime, invitationCodec, parseDuration, parsePeerId } from '@quorate/client'
import type { Command } from '../command-table.ts'
import { CtlError } from '../io.ts'

export const peersInvite: Command = {
  options: {
    'expire-in': { type: 'string', default: '15m', describe: 'How long the invitation is valid, at most 24h' },
    'store-only': {
      type: 'boolean',
      describe:
        'The machine holds copies and may change nothing. The cluster then admits by invitation only, permanently'
    },
    'count-copies': { type: 'boolean', describe: 'With --store-only: its copies count towards the minimum of a pin' },
    peer: { type: 'string', describe: 'Admit the peer with this ID, which has the secret, and print no invitation' }
  },
  operands: { usage: '', min: 0, max: 0 },
  run: async (args, context) => {
    const expireInMs = args.parsed('expire-in', parseDuration)
    if (args.flag('count-copies') && !args.flag('store-only')) throw new CtlError('--count-copies needs --store-only')
    const storing = args.flag('count-copies') ? 'counted' : 'uncounted'
    const options = { signal: context.signal, ...(args.flag('store-only') && ({ storing } as const)) }
    if (args.text('peer') !== '') return await context.client.admit(args.parsed('peer', parsePeerId), options)
    const invitation = await context.client.invite({ expireInMs, ...options })
    const note = args.flag('store-only') ? '\nIt will only store. This cluster admits by invitation only.\n' : ''
    await context.print(
      invitationCodec,
      invitation,
      ({ token, expireAtMs }) =>
        `Run this on the new machine before ${formatTime(expireAtMs)}. It works once:\n\n  quorate-service join ${token}\n${note}`
    )
  }
}
