/** Implements a port by another object, for parts that are replaced while they are in use, or that change only a few methods. */

/**
 * Returns an object that passes each call on to the current target. It must not be copied, because a copy has only the members of `own`.
 *
 * @param own - the members that are not passed on
 */
export function forwardTo<T extends object>(current: () => T, own: Partial<T> = {}): T {
  return new Proxy(own as T, {
    get: (_own, key) => {
      const target = Object.hasOwn(own, key) ? own : current()
      const value: unknown = Reflect.get(target, key)
      return typeof value === 'function' ? value.bind(target) : value
    }
  })
}
