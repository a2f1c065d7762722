using System.IO.Hashing;
using KvStore.Cli.Infrastructure;
using KvStore.Rdb;
using KvStore.Storage;

namespace KvStore.Cli.Export;

/// <summary>
/// The RDB files of one export. They get their names only when all are complete, and disposing deletes the others.
/// Several can be written at once.
/// </summary>
internal sealed class ExportFiles : IDisposable
{
    private const int SyncIntervalBytes = 32 << 20;

    private readonly Dictionary<string, (string Path, DurableFile File)> _files = [];

    /// <summary>Creates the files under temporary names.</summary>
    /// <param name="shards">Each gets a file with its name before the extension. An empty name adds nothing.</param>
    /// <exception cref="CliException">A file exists, or cannot be created.</exception>
    public ExportFiles(string path, IEnumerable<string> shards)
    {
        try
        {
            foreach (var shard in shards)
            {
                var own = shard == "" ? path : $"{Path.ChangeExtension(path, null)}-{shard}{Path.GetExtension(path)}";
                _files[shard] = (own, OutputFile.Create(own));
            }
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    /// <summary>Checks that the files of shards have each slot exactly once.</summary>
    /// <exception cref="CliException">They do not.</exception>
    public static void CheckSlots(IReadOnlyList<ExportedFile> files, string advice)
    {
        var wrong = new SlotSet(slot => files.Count(file => file.OwnedSlots?.Contains(slot) != false) != 1);
        if (wrong.Count > 0)
        {
            throw new CliException(
                $"The slots {wrong} were moving, so their keys would be missing or in two files. {advice}");
        }
    }

    /// <summary>Writes a shard's file, and checks its checksum.</summary>
    /// <param name="write">Passes the pieces of the file to its argument, and returns the number of keys.</param>
    /// <exception cref="IOException">The disk has failed, or the data is corrupt.</exception>
    public ExportedFile Write(string shard, ExportHeader header, Func<Action<ReadOnlySpan<byte>>, long> write)
    {
        var (path, file) = _files[shard];
        var stream = file.Stream;
        var checksum = new Crc64(RdbPayload.Checksum);
        var syncing = Task.CompletedTask;
        var nextSyncAt = (long)SyncIntervalBytes;
        var keyCount = write(piece =>
        {
            checksum.Append(piece);
            stream.Write(piece);

            if (stream.Position >= nextSyncAt && syncing.IsCompleted)
            {
                syncing.GetAwaiter().GetResult();
                syncing = file.SyncInBackgroundAsync();
                nextSyncAt = stream.Position + SyncIntervalBytes;
            }
        });
        syncing.GetAwaiter().GetResult();
        var sizeBytes = stream.Length;
        file.Close();

        // The CRC of data that ends with its own CRC is 0.
        return checksum.GetCurrentHashAsUInt64() == 0 && sizeBytes > 0
            ? new ExportedFile(path, shard == "" ? null : shard, header, keyCount, sizeBytes)
            : throw new IOException("The data was corrupted on its way from the node.");
    }

    /// <summary>Gives the files their names.</summary>
    public void Complete() => DurableFile.PublishAll([.. _files.Values.Select(static entry => entry.File)]);

    public void Dispose()
    {
        foreach (var (_, file) in _files.Values)
        {
            file.Dispose();
        }
    }
}
