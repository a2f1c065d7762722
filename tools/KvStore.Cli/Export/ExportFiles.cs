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

    private readonly Dictionary<string, (string Path, FileStream Stream)> _files = [];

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
                _files[shard] = (own, Create(own));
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
        var (path, stream) = _files[shard];
        var checksum = new Crc64(RdbPayload.Checksum);
        var handle = stream.SafeFileHandle;
        var syncing = Task.CompletedTask;
        var nextSyncAt = (long)SyncIntervalBytes;
        var keyCount = write(piece =>
        {
            checksum.Append(piece);
            stream.Write(piece);

            // The disk works while the next pieces arrive, so that little is left for the last sync.
            if (stream.Position >= nextSyncAt && syncing.IsCompleted)
            {
                syncing.GetAwaiter().GetResult(); // Linux reports a failed write to only one sync.
                syncing = Task.Run(() => RandomAccess.FlushToDisk(handle));
                nextSyncAt = stream.Position + SyncIntervalBytes;
            }
        });
        syncing.GetAwaiter().GetResult();
        stream.Flush(flushToDisk: true);

        // The CRC of data that ends with its own CRC is 0.
        return checksum.GetCurrentHashAsUInt64() == 0 && stream.Length > 0
            ? new ExportedFile(path, shard == "" ? null : shard, header, keyCount, stream.Length)
            : throw new IOException("The data was corrupted on its way from the node.");
    }

    /// <summary>Gives the files their names.</summary>
    public void Complete()
    {
        var moved = new List<string>();
        try
        {
            foreach (var (path, stream) in _files.Values)
            {
                stream.Dispose();
                File.Move(stream.Name, path);
                moved.Add(path);
            }
        }
        catch
        {
            moved.ForEach(File.Delete);
            throw;
        }
    }

    public void Dispose()
    {
        foreach (var (_, stream) in _files.Values)
        {
            stream.Dispose();
            File.Delete(stream.Name);
        }
    }

    private static FileStream Create(string path)
    {
        if (Path.Exists(path))
        {
            throw new CliException($"{path} already exists. Delete it or choose another name.");
        }

        try
        {
            // Without a buffer, closing the file of a full disk does not fail again.
            var stream = new FileStream(
                $"{path}.part", FileMode.Create, FileAccess.Write, FileShare.None, bufferSize: 0);
            PrivateFiles.Restrict(stream.Name); // A leftover file keeps its permissions.
            return stream;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new CliException($"Cannot create the file. Choose an existing, writable directory. {e.Message}", e);
        }
    }
}
