/** `version`: prints the version of the peer that answers. `--version` prints that of this program. */

import { versionCodec } from '@quorate/client'
import type { Command } from '../command.ts'

export const version: Command = {
  run: async (_args, context) => {
    const info = { version: await context.client.version({ signal: context.signal }) }
    await context.print(versionCodec, info, () => info.version)
  }
}
