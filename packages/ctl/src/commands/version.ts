/**
 * `version`: prints the version of the queried peer. The option `--version` prints the version of `quorate-ctl` itself.
 */

import { versionCodec } from '@quorate/client'
import type { Command } from '../command.ts'

export const command: Command = {
  examples: ['version'],
  run: async (_args, context) => {
    const info = { version: await context.client.version({ signal: context.signal }) }
    await context.print(versionCodec, info, () => info.version)
  }
}
