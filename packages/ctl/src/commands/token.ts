/** The `token` commands, which manage the cluster's access tokens. `ipfs-cluster-ctl` has no equivalent. */

import {
  type AccessToken,
  accessTokenCodec,
  createdAccessTokenCodec,
  formatTime,
  parseAccessRole,
  parseOwnerName
} from '@quorate/client'
import { readExpiry } from '../arguments.ts'
import type { CommandEntry } from '../command.ts'
import { printable } from '../layout.ts'

function layoutToken({ id, name, role, createdMs, expireAtMs, owner, names }: AccessToken): string {
  const end = expireAtMs === undefined ? 'does not expire' : `expires ${formatTime(expireAtMs)}`
  const limits = `${owner ? ` | owner ${owner}` : ''}${names ? ` | names ${printable(names.join(','))}` : ''}`
  return `${id} | ${printable(name)} | ${role} | created ${formatTime(createdMs)} | ${end}${limits}`
}

export const commands: readonly CommandEntry[] = [
  {
    name: 'token create',
    describe:
      'Create an access token for the APIs of the cluster. With --owner it sees and changes only what that owner has',
    examples: ['token create --role pin --name ci --expire-in 90d'],
    readsOwner: true,
    options: {
      role: {
        type: 'string',
        defaultDescription: 'read, or pin with --names',
        describe: 'What the token allows: read, pin (also add, pin and unpin) or admin (everything)'
      },
      name: { alias: 'n', type: 'string', default: '', describe: 'What the token is for' },
      names: { type: 'string', describe: 'The token may only publish and roll back these names, such as www,docs' },
      'expire-in': { type: 'string', describe: 'The token becomes invalid after this time, such as 72h' }
    },
    run: async (args, context) => {
      const names = args.all('names').flatMap((list) => list.split(',').map((label) => label.trim()))
      const usualRole = args.has('names') ? 'pin' : 'read'
      const request = {
        role: args.has('role') ? args.parsed('role', parseAccessRole) : usualRole,
        // An empty value is rejected instead of ignored, so that an unset variable in a script cannot create an
        // unrestricted token.
        ...(args.has('owner') && { owner: args.parsed('owner', parseOwnerName) }),
        ...(args.has('names') && { names }),
        name: args.text('name'),
        expireAtMs: readExpiry(args)
      }
      const created = await context.client.tokenCreate(request, { signal: context.signal })
      await context.print(createdAccessTokenCodec, created, ({ token }) => token)
    }
  },
  {
    name: 'token ls',
    describe: 'List the access tokens',
    examples: ['token ls'],
    run: async (_args, context) => {
      await context.printEach(accessTokenCodec, context.client.tokens({ signal: context.signal }), layoutToken)
    }
  },
  {
    name: 'token revoke',
    describe: 'Make an access token invalid on all peers',
    examples: ['token revoke $TOKEN_ID'],
    operands: { usage: '<id>', min: 1, max: 1 },
    run: async (args, { client, signal }) => {
      await client.tokenRevoke(args.operands[0] ?? '', { signal })
    }
  }
]
