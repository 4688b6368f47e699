/**
 * Joins two sequences that are sorted by `compare`. Neither may contain two equal items.
 *
 * @yields equal items as a pair, and every other item with undefined in place of its counterpart
 */
export async function* joinSorted<T>(
  first: AsyncIterable<T>,
  second: AsyncIterable<T>,
  compare: (a: T, b: T) => number
): AsyncGenerator<[T | undefined, T | undefined]> {
  const [left, right] = [first[Symbol.asyncIterator](), second[Symbol.asyncIterator]()]
  try {
    let [a, b] = [await left.next(), await right.next()]
    while (a.done !== true || b.done !== true) {
      const order = a.done === true ? 1 : b.done === true ? -1 : compare(a.value, b.value)
      yield [order <= 0 ? a.value : undefined, order >= 0 ? b.value : undefined]
      if (order <= 0) a = await left.next()
      if (order >= 0) b = await right.next()
    }
  } finally {
    await Promise.all([left.return?.(), right.return?.()])
  }
}
