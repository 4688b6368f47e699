/** The only failure after which the runner repeats a file (`test/tools/runner/run-file.ts`). */

/** A new cluster did not come up, before the test stored anything in it. Another process may have taken a port, or the machine may be busy. */
export class SetupError extends Error {
  /** The runner compares this, because a class does not cross the border of a process. */
  static readonly code = 'ERR_TEST_SETUP'
  override readonly name = 'SetupError'
  readonly code = SetupError.code

  constructor(cause: unknown) {
    super(`The cluster could not be set up: ${cause instanceof Error ? cause.message : String(cause)}`, { cause })
  }
}
