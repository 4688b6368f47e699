/**
 * `top`: shows the same live overview as the web dashboard, until the user presses `q` or Ctrl-C. If the output is
 * not a terminal, it prints the overview once. `ipfs-cluster-ctl` has no equivalent.
 */

import { stripVTControlCharacters } from 'node:util'
import {
  type ClusterOverview,
  clusterEventCodec,
  emptyOverview,
  type StatsEvent,
  updateOverview
} from '@quorate/client'
import type { Command } from '../command.ts'
import type { Context } from '../context.ts'
import { layoutOverview } from '../layout-overview.ts'

/**
 * Escape sequences that switch to the terminal's alternate screen, hide the cursor and disable line wrapping. `LEAVE`
 * reverses this, and the terminal shows its previous content again.
 */
const ENTER = '\x1b[?1049h\x1b[?25l\x1b[?7l'
const LEAVE = '\x1b[?7h\x1b[?25h\x1b[?1049l'
/** Number of statistics samples to keep for the charts. This covers five minutes, as in the web dashboard. */
const HISTORY_LENGTH = 150
const REDRAW_MS = 1_000
const HINT = '\x1b[2m  Press q to quit.\x1b[0m'

export const command: Command = {
  examples: ['top'],
  run: async (_args, context) => {
    const { io, json } = context
    if (!io.stdoutIsTty || json) return printOnce(context)
    const quit = new AbortController()
    const signal = AbortSignal.any([context.signal, quit.signal])
    using keys = await io.onQuitKey?.(() => quit.abort(), LEAVE)
    await io.writeOut(ENTER)
    try {
      await show({ ...context, signal })
    } catch (error) {
      if (!signal.aborted) throw error
    } finally {
      if (keys === undefined) await io.writeOut(LEAVE)
    }
  }
}

async function show({ client, io, signal }: Context): Promise<void> {
  let overview = emptyOverview
  let history: readonly StatsEvent[] = []
  let answeredMs = Date.now()
  let drawing = Promise.resolve()
  const draw = (): void => {
    const lines = layoutOverview(overview, history, { columns: io.columns, answeredMs, nowMs: Date.now() })
    const text = lines.slice(0, (io.rows ?? 40) - 1).map((line) => `${line}\x1b[0m\x1b[K\r\n`)
    // Ignore write errors. If the terminal is closed, a signal stops the command.
    drawing = drawing.then(() => io.writeOut(`\x1b[H${text.join('')}\x1b[J${HINT}`)).catch(() => undefined)
  }
  // Redraw even if no event arrives, to show how long the peer has been silent.
  const timer = setInterval(draw, REDRAW_MS)
  try {
    draw()
    for await (const { event } of client.events({ types: ['state', 'member', 'leader', 'alert', 'stats'], signal })) {
      answeredMs = Date.now()
      overview = updateOverview(overview, event)
      if (event.type === 'stats') history = [...history.slice(1 - HISTORY_LENGTH), event]
      draw()
    }
  } finally {
    clearInterval(timer)
    await drawing
  }
}

async function printOnce({ client, io, signal, print }: Context): Promise<void> {
  // The stream of events reconnects forever, and has no statistics if the peer cannot ask the servers for their state.
  // Make that request first, so that a script gets an error instead of waiting.
  await Array.fromAsync(client.peersRaft({ signal }))
  let overview: ClusterOverview = emptyOverview
  for await (const { event } of client.events({ types: ['state', 'stats'], signal })) {
    overview = updateOverview(overview, event)
    if (event.type !== 'stats') continue
    const at = { columns: io.columns, answeredMs: Date.now(), nowMs: Date.now() }
    const plain = (): string => stripVTControlCharacters(layoutOverview(overview, [event], at).join('\n'))
    return print(clusterEventCodec, event, plain)
  }
}
