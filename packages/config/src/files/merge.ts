/** Merges configuration files into `service.json`. Called by `load.ts` and `consul-files.ts`. */

import { isObject, type JsonObject, type JsonValue } from '../field.ts'

/** Merges objects key by key. Any other value, a list too, replaces the earlier one. Neither argument is changed. */
export function mergeDocuments(base: JsonObject, over: JsonObject): JsonObject {
  const merged: JsonObject = { ...base }
  for (const [key, value] of Object.entries(over)) {
    const earlier: JsonValue = Object.hasOwn(base, key) ? (base[key] ?? null) : null
    // Not by assignment, which would set the prototype for the key `__proto__`.
    Object.defineProperty(merged, key, {
      value: isObject(earlier) && isObject(value) ? mergeDocuments(earlier, value) : value,
      enumerable: true,
      writable: true,
      configurable: true
    })
  }
  return merged
}
