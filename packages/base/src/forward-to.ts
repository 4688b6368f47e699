/**
 * Implements an interface by delegating to another object. This is useful if that object can be replaced while it is in
 * use, or if only a few of its methods need to be overridden.
 */

/**
 * Returns a proxy that forwards every call to the object that `current` returns at that moment. Do not copy the proxy,
 * for example with `...`, because the copy would have only the properties of `own`.
 *
 * @param own - properties and methods that override those of the target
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
