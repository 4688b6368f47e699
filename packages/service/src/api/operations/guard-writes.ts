/** Passes operations on to the object that implements them, but refuses writes on a peer that is read-only. */

/** The names of the methods of `T` that return `Result`. */
type Returning<T, Result> = { [K in keyof T]: T[K] extends (...args: never) => Result ? K : never }[keyof T]

/**
 * Returns only the methods that are listed, so the compiler asks for a decision when an interface gets a new method.
 * A refused write rejects. A write that streams its results is refused when the first result is requested.
 */
export function guardWrites<
  T,
  Read extends keyof T = never,
  Write extends Returning<T, Promise<unknown>> = never,
  Streamed extends Returning<T, AsyncIterable<unknown>> = never
>(
  target: T,
  refuseIfReadOnly: () => void,
  methods: { reads?: Read[]; writes?: Write[]; streamedWrites?: Streamed[] }
): NoInfer<Pick<T, Read | Write | Streamed>> {
  const call = (key: keyof T, args: unknown[]) => Reflect.apply(target[key] as () => unknown, target, args)
  const guarded: Partial<Record<keyof T, unknown>> = {}
  for (const key of methods.reads ?? []) guarded[key] = (...args: unknown[]) => call(key, args)
  for (const key of methods.writes ?? [])
    guarded[key] = async (...args: unknown[]) => {
      refuseIfReadOnly()
      return await call(key, args)
    }
  for (const key of methods.streamedWrites ?? [])
    guarded[key] = async function* (...args: unknown[]) {
      refuseIfReadOnly()
      yield* call(key, args)
    }
  return guarded as T
}
