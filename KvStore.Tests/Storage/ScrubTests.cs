using KvStore.Storage;

namespace KvStore.Tests.Storage;

/// <summary>Tests <see cref="FileVerifier"/> and <see cref="StateHash"/> on real RocksDB files.</summary>
public sealed class ScrubTests : IDisposable
{
    private readonly TemporaryFolder _folder = new();
    private readonly Memory<byte> _buffer = FileVerifier.CreateBuffer();
    private readonly RocksDbEngine _engine;

    public ScrubTests() => _engine = new RocksDbEngine(_folder.Path);

    public void Dispose()
    {
        _engine.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public void Every_persisted_or_ingested_file_and_the_manifest_are_listed_and_pass()
    {
        WriteFiles();

        var files = _engine.ListFiles(persistMemtables: false);

        var expected = Directory.GetFiles(_folder.Path, "*.sst").Concat(Directory.GetFiles(_folder.Path, "MANIFEST*"));
        Assert.Equal(expected.Order(), files.Select(file => file.Path).Order());
        Assert.Equal(5, files.Count);
        Assert.All(files, Verify);
    }

    [Fact]
    public void A_flipped_bit_is_found_wherever_it_is_although_the_rows_are_cached()
    {
        WriteFiles();
        Assert.NotNull(_engine.Get(ColumnFamily.StateA, "key"u8));
        foreach (var file in _engine.ListFiles(persistMemtables: false))
        {
            foreach (var offset in new[] { 0, 4, file.Bytes / 2, file.Bytes - 60, file.Bytes - 1 })
            {
                BitRot.Flip(file.Path, offset);
                Assert.Contains(file.Path, Assert.Throws<CorruptionException>(() => Verify(file)).Message);
                BitRot.Flip(file.Path, offset);
            }
        }
    }

    [Fact]
    public void A_truncated_or_missing_file_is_found()
    {
        WriteFiles();
        var files = _engine.ListFiles(persistMemtables: false);

        File.WriteAllBytes(files[0].Path, File.ReadAllBytes(files[0].Path)[..^1]);
        File.Move(files[1].Path, $"{files[1].Path}.gone"); // On Windows, a deleted file can linger while it is open.

        Assert.Throws<CorruptionException>(() => Verify(files[0]));
        Assert.Throws<CorruptionException>(() => Verify(files[1]));
    }

    // The manifest records each file's first and last key, so long keys make its records span blocks.
    [Fact]
    public void A_manifest_of_many_blocks_passes()
    {
        for (var i = 1; i <= 6; i++)
        {
            Put(ColumnFamily.StateA, [.. Enumerable.Repeat((byte)i, 9_001 * i)], [1]);
            Assert.All(_engine.ListFiles(persistMemtables: true), Verify);
        }

        Assert.True(_engine.ListFiles(persistMemtables: false).Single(file => file.Checksum is null).Bytes > 100_000);
    }

    [Fact]
    public void A_change_to_any_byte_of_any_row_changes_the_hash_of_one_range()
    {
        byte[][] keys =
        [
            "a"u8.ToArray(),
            StoredKey.Encode(ns: 7, "b"u8.ToArray()).ToArray(),
            ElementRow.CreateKey(ElementRow.FunctionsId.Span, "library"u8),
            ElementRow.CreateKey(ElementRow.UsersId.Span, "user"u8),
            DatabaseCatalog.RowKey.ToArray(),
            [ElementRow.Marker, .. Enumerable.Repeat((byte)9, 5_000), 1],
            [ElementRow.Marker, .. Enumerable.Repeat((byte)9, 5_000), 2],
        ];
        var row = new byte[StateRow.HeaderBytes + 2];
        Array.ForEach(keys, key => Put(ColumnFamily.StateA, key, row));
        var original = HashAllRanges();
        Assert.Equal(6, original.Count); // No range ends between the two long keys.

        foreach (var key in keys)
        {
            for (var i = 0; i < row.Length; i++)
            {
                Put(ColumnFamily.StateA, key, [.. row[..i], 1, .. row[(i + 1)..]]);
                Assert.Single(HashAllRanges().Except(original));
            }

            Put(ColumnFamily.StateA, key, row);
        }
    }

    [Fact]
    public void A_stale_row_of_the_expiry_index_does_not_change_the_hash()
    {
        Put(ColumnFamily.StateA, "a"u8, new byte[StateRow.HeaderBytes]);
        var original = HashAllRanges();

        Put(ColumnFamily.StateA, ExpiryIndexRow.CreateKey(1, "gone"u8), []);

        Assert.Equal(original, HashAllRanges());
    }

    private List<string> HashAllRanges()
    {
        var hashes = new List<string>();
        for (byte[]? key = []; key is not null;)
        {
            using var view = _engine.OpenView(ColumnFamily.StateA);
            var range = StateHash.Compute(view, index: 1, key, rangeBytes: 1);
            hashes.Add(range.Hash);
            key = range.NextKey;
        }

        return hashes;
    }

    private void WriteFiles()
    {
        var incompressible = new byte[2_500_000];
        new Random(1).NextBytes(incompressible);
        using var sorted = _engine.CreateSortedBatch(ColumnFamily.StateB, ElementRow.Marker);
        sorted.Put(ColumnFamily.StateB, "key"u8, incompressible);
        _engine.Commit(sorted, sync: true);
        Put(ColumnFamily.StateA, "key"u8, "value"u8);
        Put(ColumnFamily.Log, "key"u8, "value"u8);
        Put(ColumnFamily.Meta, "key"u8, "value"u8);
        _engine.ListFiles(persistMemtables: true);
    }

    private void Put(ColumnFamily family, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        using var batch = _engine.CreateBatch();
        batch.Put(family, key, value);
        _engine.Commit(batch, sync: false);
    }

    private void Verify(LiveFile file)
    {
        var verifier = new FileVerifier(file);
        while (!verifier.IsComplete)
        {
            verifier.VerifyChunk(_buffer.Span);
        }
    }
}
