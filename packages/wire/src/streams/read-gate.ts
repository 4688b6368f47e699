/**
 * Pauses and resumes reading from a libp2p stream. `resume` of libp2p passes on the data that has arrived, and then lets the sender continue, even if a
 * listener has paused the stream again meanwhile. The sender would not stop any more, until the buffer is full and libp2p resets the stream.
 * Used by everything that reads slower than a peer may send.
 */

import type { Stream } from '@libp2p/interface'

export class ReadGate {
  readonly #stream: Pick<Stream, 'pause' | 'resume'>
  #isPaused = false
  #isResuming = false

  constructor(stream: Pick<Stream, 'pause' | 'resume'>) {
    this.#stream = stream
  }

  /** Makes the sender wait once its window is full. */
  pause(): void {
    this.#isPaused = true
    if (!this.#isResuming) this.#switch('pause')
  }

  resume(): void {
    this.#isPaused = false
    if (this.#isResuming) return
    this.#isResuming = true
    this.#switch('resume')
    this.#isResuming = false
    if (this.#isPaused) this.#switch('pause')
  }

  #switch(to: 'pause' | 'resume'): void {
    try {
      this.#stream[to]()
    } catch {
      // The stream is closing, so nothing more arrives.
    }
  }
}
