/** The help of a command of each program. */

import { PassThrough } from 'node:stream'
import { main as ctl, type Io } from '../../packages/ctl/src/index.ts'
import { main as service } from '../../packages/service/src/cli/main.ts'

export async function ctlHelp(command: string): Promise<string> {
  let text = ''
  const io: Io = {
    writeOut: async (part) => {
      text += part
    },
    writeErr: async () => undefined,
    stderr: new PassThrough(),
    env: {},
    stdoutIsTty: false,
    stderrIsTty: false,
    columns: 120,
    rows: 40,
    signal: new AbortController().signal
  }
  await ctl([...command.split(' ').filter((word) => word !== ''), '--help'], io)
  return text
}

export async function serviceHelp(command: string): Promise<string> {
  let text = ''
  const out = (part: string): void => {
    text += part
  }
  const io = { env: {}, stdin: new PassThrough(), out, err: () => undefined }
  await service([...command.split(' ').filter((word) => word !== ''), '--help'], io, async () => async () => 0)
  return text
}
