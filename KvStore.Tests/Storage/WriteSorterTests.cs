using KvStore.Storage;

namespace KvStore.Tests.Storage;

/// <summary>Checks the radix sort of writes against a comparison sort.</summary>
public sealed class WriteSorterTests
{
    // Zero is also the padding of a digit, and the prefixes end around the seven-byte boundaries of digits.
    private static readonly byte[] Alphabet = [0, 0, 1, 7, 8, 0xFF];
    private static readonly int[] PrefixLengths = [0, 5, 6, 7, 13, 14, 40];

    [Fact]
    public void The_result_is_the_last_write_to_each_key_in_key_order()
    {
        for (var seed = 0; seed < 500; seed++)
        {
            var random = new Random(seed);
            var prefix = random.GetItems(Alphabet, random.GetItems(PrefixLengths, 1)[0]);
            var writes = new List<Row>();
            var expected = new SortedDictionary<string, long>(StringComparer.Ordinal);
            for (var position = random.Next(80); position > 0; position--)
            {
                byte[] key = [.. prefix, .. random.GetItems(Alphabet, random.Next(4))];
                writes.Add(new Row(key, default, ExpiresAtMs: position));
                expected[Convert.ToHexString(key)] = position;
            }

            Assert.Equal(
                expected.Select(write => $"seed {seed}: {write.Key}={write.Value}"),
                WriteSorter.Sort(writes)
                    .Select(row => $"seed {seed}: {Convert.ToHexString(row.Key.Span)}={row.ExpiresAtMs}"));
        }
    }

    [Fact]
    public void Writes_that_already_ascend_are_not_copied()
    {
        List<Row> writes = [new(Array.Empty<byte>(), default), new(new byte[1], default), new(new byte[2], default)];

        Assert.Same(writes, WriteSorter.Sort(writes));
    }
}
