/** `pin follows` and `pin unfollow`: the pins of `pin add --follow`. Not commands of `ipfs-cluster-ctl`. */

import { type Follow, followCodec, formatTime } from '@quorate/client'
import type { Command } from '../command-table.ts'
import { CtlError } from '../io.ts'
import { printable } from '../layout.ts'

/** @throws {CtlError} */
export function checkFollowed(path: string): void {
  if (!path.startsWith('/ipns/'))
    throw new CtlError(`only a path that begins with /ipns/ can be followed, not ${JSON.stringify(path)}`)
}

export const pinFollows: Command = {
  options: {},
  operands: { usage: '', min: 0, max: 0 },
  run: async (_args, context) => {
    for await (const follow of context.client.follows.list({ signal: context.signal }))
      await context.print(followCodec, follow, layoutFollow)
  }
}

export const pinUnfollow: Command = {
  options: {},
  operands: { usage: '</ipns/…>', min: 1, max: 1 },
  run: async ({ operands: [path = ''] }, { client, signal }) => {
    checkFollowed(path)
    await client.follows.end(path, { signal })
  }
}

const layoutFollow = ({ path, cid, sinceMs, next, error }: Follow): string =>
  [
    printable(path),
    cid,
    `since ${formatTime(sinceMs)}`,
    ...(next === undefined ? [] : [`next ${next}`]),
    ...(error === '' ? [] : [printable(error)])
  ].join(' | ')
