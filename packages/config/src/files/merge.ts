/** Merges the contents of additional configuration files into the content of `service.json`. */

import { isObject, type JsonObject } from '../field.ts'

/**
 * Merges `over` into a copy of `base`. Objects are merged recursively, key by key. Any other value in `over`, including
 * a list, replaces the value in `base`. Neither argument is modified.
 */
export function mergeDocuments(base: JsonObject, over: JsonObject): JsonObject {
  const merged = Object.entries(over).map(([key, value]) => {
    const earlier = Object.hasOwn(base, key) ? base[key] : undefined
    return [key, isObject(earlier) && isObject(value) ? mergeDocuments(earlier, value) : value] as const
  })
  // Spreading defines own properties. An assignment would change the prototype if a key were `__proto__`.
  return { ...base, ...Object.fromEntries(merged) }
}
