/** Merges configuration files into `service.json`. Called by `load.ts` and `consul-files.ts`. */

import { isObject, type JsonObject } from '../field.ts'

/** Merges objects key by key. Any other value, a list too, replaces the earlier one. Neither argument is changed. */
export function mergeDocuments(base: JsonObject, over: JsonObject): JsonObject {
  const merged = Object.entries(over).map(([key, value]) => {
    const earlier = Object.hasOwn(base, key) ? base[key] : undefined
    return [key, isObject(earlier) && isObject(value) ? mergeDocuments(earlier, value) : value] as const
  })
  // Not by assignment, which would set the prototype for the key `__proto__`.
  return { ...base, ...Object.fromEntries(merged) }
}
