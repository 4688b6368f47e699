/** `upload-url`: creates a URL to which a browser can upload once. `ipfs-cluster-ctl` has no equivalent. */

import { parseSize } from '@quorate/base/format-bytes'
import { parseOwnerName, uploadUrlCodec } from '@quorate/client'
import { readExpiry } from '../arguments.ts'
import type { Command } from '../command.ts'
import { isOnThisMachine } from '../context.ts'
import { CtlError } from '../io.ts'

function readSize(text: string): number {
  const bytes = parseSize(text)
  if (bytes !== undefined) return bytes
  throw new CtlError(`option --max-size must be a size such as 20MB, not ${JSON.stringify(text)}`)
}

export const command: Command = {
  examples: ['upload-url --max-size 20MB --expire-in 1h'],
  readsOwner: true,
  options: {
    'max-size': {
      type: 'string',
      defaultDescription: '100MB',
      describe: 'The most that its files may have together'
    },
    'expire-in': {
      type: 'string',
      defaultDescription: '10m',
      describe: 'The upload must begin within this time, at most 24h'
    }
  },
  run: async (args, context) => {
    const expireAtMs = readExpiry(args)
    const request = {
      ...(args.has('owner') && { owner: args.parsed('owner', parseOwnerName) }),
      ...(args.has('max-size') && { maxBytes: readSize(args.text('max-size')) }),
      ...(expireAtMs !== undefined && { expireAtMs })
    }
    const created = await context.client.uploadUrl(request, { signal: context.signal })
    if (isOnThisMachine(created.url))
      await context.warn(
        'only a browser on the machine of the peer can use this URL. For other browsers, set api.restapi.public_url there'
      )
    await context.print(uploadUrlCodec, created, ({ url }) => url)
  }
}
