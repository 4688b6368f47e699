/** The fields that only gossip has: lists, texts and bytes after a length of 16 bits, each with a limit, and choices among a few values. */

import { ByteReader, ByteWriter, MalformedError } from '@quorate/base'

export class FieldWriter extends ByteWriter {
  /** At most 65,535 bytes. */
  field(value: Uint8Array): this {
    return this.u16(value.length).raw(value)
  }

  text(value: string): this {
    return this.field(Buffer.from(value))
  }
}

/** Each method throws `MalformedError` if the value is larger than the limit. */
export class FieldReader extends ByteReader {
  /** The number of items that follow. */
  listLength(most: number): number {
    const count = this.u16()
    if (count > most) throw new MalformedError(`a list has ${count} items, and at most ${most} are allowed`)
    return count
  }

  /** Shares memory with the source. */
  field(mostBytes: number): Uint8Array {
    const length = this.u16()
    if (length > mostBytes)
      throw new MalformedError(`a field has ${length} bytes, and at most ${mostBytes} are allowed`)
    return this.raw(length)
  }

  text(mostBytes: number): string {
    const { buffer, byteOffset, length } = this.field(mostBytes)
    return Buffer.from(buffer, byteOffset, length).toString()
  }

  /** One of a few values, by its place in the list. */
  oneOf<T>(values: readonly T[]): T {
    const index = this.u8()
    if (index >= values.length) throw new MalformedError(`${index} is no known value`)
    return values[index]!
  }
}
