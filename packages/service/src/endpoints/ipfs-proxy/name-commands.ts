/** The commands for names that the IPFS proxy answers if the peer has the embedded IPFS node. */

import { BadRequestError, formatContentPath } from '@quorate/client/api'
import type { Names } from '../../ports.ts'
import { needed } from './cluster-commands.ts'
import type { Commands } from './commands.ts'

export function nameCommands(names: Pick<Names, 'resolve'>): Commands {
  return {
    'name/resolve': async ({ args, query, signal }) => {
      if (query.get('recursive') === 'false')
        throw new BadRequestError('recursive=false is not supported: a name is followed to its end')
      const [name = '', ...below] = needed(args, 'name')[0]!
        .replace(/^\/ipns\//, '')
        .split('/')
      const { root, segments } = await names.resolve(name, { signal, isFresh: query.get('nocache') === 'true' })
      return { Path: formatContentPath({ namespace: 'ipfs', root, segments: [...segments, ...below] }) }
    }
  }
}
