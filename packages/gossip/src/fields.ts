/**
 * Extends the shared byte writer and reader with the field types that only gossip uses. Lists, strings and byte arrays
 * are prefixed with a 16-bit length. A choice among a few values is encoded as a one-byte index.
 */

import { ByteReader, ByteWriter, MalformedError } from '@quorate/base'

export class FieldWriter extends ByteWriter {
  /** Writes a byte array of at most 65,535 bytes, prefixed with its length. */
  field(value: Uint8Array): this {
    return this.u16(value.length).raw(value)
  }

  text(value: string): this {
    return this.field(Buffer.from(value))
  }
}

/**
 * Reads the fields that `FieldWriter` writes. Each method throws `MalformedError` if a value exceeds the given limit.
 */
export class FieldReader extends ByteReader {
  /** Reads the number of items in the list that follows. */
  listLength(most: number): number {
    const count = this.u16()
    if (count > most) throw new MalformedError(`a list has ${count} items, and at most ${most} are allowed`)
    return count
  }

  /** Reads a length-prefixed byte array. The result is a view of the input, not a copy. */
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

  /** Reads a one-byte index, and returns the element of `values` at that index. */
  oneOf<T>(values: readonly T[]): T {
    const index = this.u8()
    if (index >= values.length) throw new MalformedError(`${index} is no known value`)
    return values[index]!
  }
}
