/** Replaces functions of Node for the time of a simulation. */

import { isSimulating, type Kernel, kernel } from './scheduler.ts'

/** An argument or a result of a replaced function. Most of them have many overloads. */
// biome-ignore lint/suspicious/noExplicitAny: the replacements pass arguments on without knowing their types
export type Loose = any
export type Call = (this: Loose, ...args: Loose[]) => Loose

/**
 * Each replacement stays installed, and calls the real function outside of a simulation. So it does not matter when a
 * module has taken its reference to the function.
 */
export function patch(target: Loose, fakes: Readonly<Record<string, Call>>): void {
  for (const [name, fake] of Object.entries(fakes)) {
    const real = target[name]
    const value = new Proxy(real, {
      apply: (_real, self, args) => Reflect.apply(isSimulating ? fake : real, self, args)
    })
    Object.defineProperty(target, name, { value, writable: true, configurable: true })
  }
}

/** Returns a function that gives each simulation a value of its own. */
export function perSimulation<T>(create: () => T): () => T {
  const values = new WeakMap<Kernel, T>()
  return () => {
    if (!values.has(kernel)) values.set(kernel, create())
    return values.get(kernel)!
  }
}

const MEANINGS: Readonly<Record<string, string>> = { ENOSPC: 'no space left on device', EIO: 'i/o error' }

export function systemError(code: string, syscall: string, more: object = {}): NodeJS.ErrnoException {
  const message = code in MEANINGS ? `${code}: ${MEANINGS[code]}, ${syscall}` : `${syscall} ${code}`
  return Object.assign(new Error(message), { code, syscall, ...more })
}
