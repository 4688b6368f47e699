/**
 * `status --watch`: requests the status repeatedly and prints the changes, until the user interrupts it. If the peer does not answer, this tries again,
 * so it continues after a restart of the peer.
 */

import { pause } from '@quorate/base'
import {
  formatTime,
  type GlobalPinInfo,
  type GlobalStatusCount,
  globalPinInfoCodec,
  globalStatusCountCodec,
  type StatusAllOptions,
  TransportError
} from '@quorate/client'
import type { Context } from './context.ts'
import { layoutCountLine, layoutStatus } from './layout.ts'

const INTERVAL_MS = 1_000
/** The pause between requests is this many times the duration of the last request, so that a large pinset does not keep the peers busy. */
const PAUSE_PER_ANSWER = 4

/** Prints the number of copies in each state, as one line for each change. On a terminal, each line replaces the last one. */
export async function watchCount(context: Context, local: boolean): Promise<void> {
  const { client, io, signal, json } = context
  const rewrite = io.stdoutIsTty && !json
  let shown = ''
  await repeat(context, async () => {
    const count = await client.statusCount({ local, signal })
    const text = layoutCountLine(count)
    if (text === shown) return
    shown = text
    const layout = (_: GlobalStatusCount): string => `${formatTime(Math.floor(Date.now() / 1000) * 1000)} | ${text}`
    if (rewrite) await io.writeOut(`\r\x1b[K${layout(count)}`)
    else await context.print(globalStatusCountCodec, count, layout)
  })
  if (rewrite) await io.writeOut('\n')
}

/** Prints each pin when a copy of it has changed its state, and once more when it no longer matches the filter. */
export async function watchPins(context: Context, query: StatusAllOptions): Promise<void> {
  const { client, signal } = context
  const local = query.local ?? false
  let shown = new Map<string, string>()
  await repeat(context, async () => {
    const current = new Map<string, string>()
    const print = (info: GlobalPinInfo): Promise<void> => context.print(globalPinInfoCodec, info, layoutStatus)
    for await (const info of client.statusAll(query)) {
      const states = Object.entries(info.peerMap).map(([peer, copy]) => `${peer} ${copy.status} ${copy.attemptCount}`)
      current.set(info.cid, states.sort().join())
      if (shown.get(info.cid) !== current.get(info.cid)) await print(info)
    }
    for (const cid of shown.keys()) if (!current.has(cid)) await print(await client.status(cid, { local, signal }))
    shown = current
  })
}

/** Calls `ask` until the user interrupts. A peer that cannot be reached is reported once. */
async function repeat({ signal, warn }: Context, ask: () => Promise<void>): Promise<void> {
  let reached = true
  while (!signal.aborted) {
    const beganMs = performance.now()
    try {
      await ask()
      reached = true
    } catch (error) {
      if (signal.aborted) return
      if (!(error instanceof TransportError)) throw error
      if (reached) await warn(`${error.message}; trying again`)
      reached = false
    }
    const pauseMs = Math.max(INTERVAL_MS, PAUSE_PER_ANSWER * (performance.now() - beganMs))
    await pause(pauseMs, signal)
  }
}
