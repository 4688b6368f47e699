/** The operands that the `files` commands share. */

import { parseTreePath } from '@quorate/client'
import { type Arguments, parseOption } from '../arguments.ts'
import type { Command, CommandEntry } from '../command.ts'
import { CtlError } from '../io.ts'

export type FilesCommand = Command & Pick<CommandEntry, 'name' | 'describe'>

export const onePath = { usage: '<path>', min: 1, max: 1 } as const
export const pathOrRoot = { usage: '[path]', min: 0, max: 1 } as const

/** @throws {CtlError} if the text is not a path in the tree */
export const readPath = (text = '/'): string => parseOption('path', text, parseTreePath)

/** Returns an option that is a number of bytes, or undefined if it is absent. */
export function readBytes(args: Arguments, name: string): number | undefined {
  if (!args.has(name)) return undefined
  if (args.text(name) !== '' && args.size(name) >= 0) return args.size(name)
  throw new CtlError(`option --${name} must be a number of bytes, not ${JSON.stringify(args.text(name))}`)
}
