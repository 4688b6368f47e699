/**
 * The key `cluster.node_meta`, with the limits that Consul has for the metadata of a node. Used by
 * `sections/cluster.ts`.
 */

import { orUndefined } from '@quorate/base'
import * as z from 'zod'
import type { Field, JsonValue } from '../field.ts'
import { textMap } from '../field-types.ts'

const MAX_PAIRS = 64
const MAX_VALUE_CHARACTERS = 512

function faultOf(pairs: readonly (readonly [string, string])[]): string | undefined {
  if (pairs.length > MAX_PAIRS) return `there are ${pairs.length}, and at most ${MAX_PAIRS} are allowed`
  for (const [key, value] of pairs) {
    if (!/^[\w-]{1,128}$/.test(key))
      return `the name ${JSON.stringify(key.slice(0, 130))} must have 1 to 128 letters, digits, - and _`
    if (key.startsWith('consul-') || key === 'peer_id') return `the name ${key} is reserved`
    if (value.length > MAX_VALUE_CHARACTERS)
      return `the text of ${key} has ${value.length} characters, and may have ${MAX_VALUE_CHARACTERS}`
  }
  return undefined
}

const map = textMap(
  {},
  `Metadata that [Consul's API](../operate/discovery.md) shows for this node: up to ${MAX_PAIRS} entries, each with a value of up to ${MAX_VALUE_CHARACTERS} characters. In the environment variable, write \`name:value,name:value\` or a JSON object.`,
  { omit: true }
)

export const nodeMeta: Field<Readonly<Record<string, string>>> = {
  ...map,
  schema: z
    .record(z.string(), z.string())
    .superRefine((value, context) => {
      const message = faultOf(Object.entries(value))
      if (message !== undefined) context.addIssue({ code: 'custom', message })
    })
    .readonly(),
  // The variable may also be a JSON object. That form allows values with commas, which `name:text,name:text` does not.
  fromText: (text) =>
    text.startsWith('{') ? (orUndefined(() => JSON.parse(text) as JsonValue) ?? text) : map.fromText(text)
}
