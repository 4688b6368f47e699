/**
 * Pauses and resumes reading from a libp2p stream reliably. Use it wherever data may be read more slowly than a peer
 * sends it.
 *
 * It works around a problem in libp2p's `resume`. That method first delivers the buffered data and then lets the sender
 * continue, even if a listener has paused the stream again in the meantime. The sender would then keep sending until
 * the buffer overflows and libp2p resets the stream.
 */

import type { Stream } from '@libp2p/interface'

export class ReadGate {
  readonly #stream: Pick<Stream, 'pause' | 'resume'>
  #isPaused = false
  #isResuming = false

  constructor(stream: Pick<Stream, 'pause' | 'resume'>) {
    this.#stream = stream
  }

  /** Stops reading. The sender has to wait once its flow-control window is full. */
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
      // The stream is closing and no more data will arrive, so the error can be ignored.
    }
  }
}
