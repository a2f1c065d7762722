using System.Buffers.Binary;
using KvStore.Storage;

namespace KvStore.Tests.Storage;

/// <summary>Tests opening a database whose manifest seems to end within a record.</summary>
public sealed class ManifestDamageTests : IDisposable
{
    private const int RowCount = 5;
    private const int LengthOffset = 4;
    private const int HeaderBytes = 7;

    private readonly TemporaryFolder _folder = new();

    // Every row but the last is in an SST file of its own. The last is only in the write-ahead log.
    public ManifestDamageTests()
    {
        using var engine = new RocksDbEngine(_folder.Path);
        for (byte key = 0; key < RowCount; key++)
        {
            engine.ListFiles(persistMemtables: true);
            using var batch = engine.CreateBatch();
            batch.Put(ColumnFamily.StateA, [key], [key]);
            engine.Commit(batch, sync: true);
        }
    }

    private string ManifestPath => Directory.GetFiles(_folder.Path, "MANIFEST-*").Single();

    public void Dispose() => _folder.Dispose();

    [Fact]
    public void A_flipped_bit_in_the_length_of_a_record_never_loses_rows_silently()
    {
        var manifest = File.ReadAllBytes(ManifestPath);
        for (var start = 0; start < manifest.Length;)
        {
            using var copy = new TemporaryFolder();
            foreach (var path in Directory.GetFiles(_folder.Path))
            {
                File.Copy(path, Path.Combine(copy.Path, Path.GetFileName(path)));
            }

            BitRot.Flip(Path.Combine(copy.Path, Path.GetFileName(ManifestPath)), start + LengthOffset + 1, bit: 6);

            Assert.Throws<CorruptionException>(() => CountRows(copy.Path));
            start += HeaderBytes + BinaryPrimitives.ReadUInt16LittleEndian(manifest.AsSpan(start + LengthOffset));
        }
    }

    [Fact]
    public void A_record_that_a_crash_has_left_incomplete_is_not_damage()
    {
        File.AppendAllBytes(ManifestPath, File.ReadAllBytes(ManifestPath)[..(HeaderBytes + 2)]);

        Assert.Equal(RowCount, CountRows(_folder.Path));
    }

    private static int CountRows(string directory)
    {
        using var engine = new RocksDbEngine(directory);
        using var view = engine.OpenView(ColumnFamily.StateA);
        return view.Rows().Count();
    }
}
