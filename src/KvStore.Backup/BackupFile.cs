using System.Formats.Tar;
using Google.Protobuf;
using KvStore.Storage;

namespace KvStore.Backup;

/// <summary>
/// A snapshot file: a backup with one snapshot and no log, whose objects are the members of a tar archive. Once it is
/// open, it is a read-only target, and is verified and restored like any other.
/// </summary>
public sealed class BackupFile : IBackupTarget
{
    /// <summary>The size of the chunks to request from the store for <see cref="WriteAsync"/>.</summary>
    public const int PartBytes = 1 << 20;

    // A file can hold uncommitted entries, so its snapshot must never be combined with its cluster's archived log.
    private const string ClusterId = "file";

    private const int TarBlockBytes = 512;

    private readonly FileStream _file;
    private readonly Dictionary<string, FileObject> _objects;
    private readonly IReadOnlyList<BackupObject> _listing;

    private BackupFile(string path, FileStream file, IEnumerable<FileObject> objects)
    {
        Location = path;
        _file = file;
        _objects = objects.DistinctBy(item => item.Source.Name).ToDictionary(item => item.Source.Name);
        _listing = ObjectName.Normalize(_objects.Values.Select(item => item.Source), $"{ClusterId}/");
        History = new BackupHistory(ClusterId, _listing);
    }

    /// <summary>What the file holds: exactly one snapshot, whose objects are all listed.</summary>
    public BackupHistory History { get; }

    /// <summary>The path of the file.</summary>
    public string Location { get; }

    // A tar archive starts with the name of its first member, without the folder.
    private static ReadOnlySpan<byte> Magic => "part-"u8;

    /// <summary>Writes a snapshot file to a stream, which need not be seekable and stays open.</summary>
    /// <param name="getRest">Receives how long a part has taken, and returns how long to pause after it.</param>
    /// <exception cref="StorageException">The store cannot be read.</exception>
    public static async Task WriteAsync(
        SnapshotReader reader, Stream file, Func<TimeSpan, TimeSpan> getRest, CancellationToken cancellationToken)
    {
        await using var archive = new TarWriter(file, leaveOpen: true);
        var parts = new List<BackupObject>();
        var timeMs = reader.UnixTimeMs; // A file has no ClockMarker with which to convert the time in its names.
        BackupSnapshot? snapshot = null;
        SnapshotChunk chunk;
        do
        {
            var startedAt = Stopwatch.GetTimestamp();
            chunk = reader.ReadChunk();
            snapshot ??= BackupSnapshot.Create(ClusterId, Random.Shared, chunk.Index, timeMs);
            parts.Add(await AddAsync(snapshot.GetPartStem(chunk.Number), chunk.ToByteArray()));

            // Without a pause, the next part would be read on the thread that has completed the write.
            await Task.Delay(getRest(Stopwatch.GetElapsedTime(startedAt)), cancellationToken)
                .ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        }
        while (!chunk.IsLast);

        await AddAsync(snapshot.GetManifestStem(parts.Count), snapshot.EncodeManifest(parts));

        async Task<BackupObject> AddAsync(string stem, byte[] content)
        {
            var (item, stored) = VerifiedObjects.Pack(stem, content, Random.Shared);
            var member = new UstarTarEntry(TarEntryType.RegularFile, item.Name);
            member.DataStream = new MemoryStream(stored.ToArray());
            await archive.WriteEntryAsync(member, cancellationToken);
            return item;
        }
    }

    /// <summary>Opens a snapshot file and lists its objects. Their hashes are checked when they are read.</summary>
    /// <exception cref="BackupException">The file is not a snapshot file, or is incomplete.</exception>
    /// <exception cref="IOException">The file cannot be read.</exception>
    public static BackupFile Open(string path) => Open(path, File.OpenRead(path));

    /// <summary>Lists the objects of a snapshot file that is open, and takes over the duty to close it.</summary>
    /// <inheritdoc cref="Open(string)" path="/exception"/>
    public static BackupFile Open(string path, FileStream file)
    {
        try
        {
            var isArchive = Read(file, offset: 0, Magic.Length).AsSpan().SequenceEqual(Magic);
            var backup = new BackupFile(path, file, isArchive ? ListMembers(file) : []);
            return backup.History is { Snapshots: [_], IncompleteSnapshots: [], Segments: [] }
                ? backup
                : throw new InvalidDataException();
        }
        catch (Exception e)
        {
            file.Dispose();

            // TarReader does not check a header's checksum, and throws whatever the parser of a damaged field does.
            if (e is EndOfStreamException or not (IOException or OutOfMemoryException))
            {
                throw new BackupException(
                    $"{path} is not a snapshot, or is truncated or corrupt. Use another one. If a build before commit "
                    + "e7e60940 has saved it, see docs/how-to/upgrade.md#older-builds. For an RDB file, use kvstore "
                    + "import.");
            }

            throw;
        }
    }

    /// <inheritdoc/>
    public Task<byte[]?> GetAsync(string name, CancellationToken cancellationToken) =>
        Task.Run(() => _objects.GetValueOrDefault(name)?.Read(), cancellationToken);

    /// <inheritdoc/>
    public Task<IReadOnlyList<BackupObject>> ListAsync(string prefix, CancellationToken cancellationToken) =>
        Task.FromResult(ObjectName.Normalize(_listing, prefix));

    Task IBackupTarget.PutAsync(string name, ReadOnlyMemory<byte> content, CancellationToken cancellationToken) =>
        throw new NotSupportedException("A snapshot file is read-only.");

    Task IBackupTarget.DeleteAsync(string name, CancellationToken cancellationToken) =>
        throw new NotSupportedException("A snapshot file is read-only.");

    /// <summary>Closes the file.</summary>
    public void Dispose() => _file.Dispose();

    /// <summary>Reads a range of a file. Thread-safe.</summary>
    /// <exception cref="EndOfStreamException">The range is not within the file.</exception>
    private static byte[] Read(FileStream file, long offset, long length)
    {
        lock (file)
        {
            if (length < 0 || length > Math.Min(file.Length - offset, Array.MaxLength))
            {
                throw new EndOfStreamException();
            }

            var bytes = new byte[length];
            file.Position = offset;
            file.ReadExactly(bytes);
            return bytes;
        }
    }

    private static IEnumerable<FileObject> ListMembers(FileStream file)
    {
        if (file.Length % TarBlockBytes != 0)
        {
            throw new EndOfStreamException();
        }

        file.Position = 0;
        using var archive = new TarReader(file, leaveOpen: true);
        while (archive.GetNextEntry() is { Name: var name, DataOffset: var offset, Length: var length })
        {
            yield return new FileObject(new BackupObject(name, length), () => Read(file, offset, length));
        }
    }
}

/// <summary>An object of a <see cref="BackupFile"/>.</summary>
/// <param name="Read">Returns the object's stored bytes. Thread-safe.</param>
internal sealed record FileObject(BackupObject Source, Func<byte[]> Read);
