using System.Runtime.CompilerServices;
using Google.Protobuf;
using KvStore.Storage;

namespace KvStore.Backup;

/// <summary>The objects that hold a snapshot of the state machine.</summary>
/// <remarks>
/// They share the folder <c>CLUSTER/snapshots/INDEX-TIME-RANDOM/</c>. Each <c>part-NUMBER-…</c> is an encoded
/// <see cref="SnapshotChunk"/>. The <c>manifest-COUNT-…</c> is written last, and has the parts' names, one per line.
/// </remarks>
/// <param name="Folder">The prefix of the objects' names, with a final slash.</param>
/// <param name="Index">The last log entry that the snapshot reflects.</param>
/// <param name="TimeMs">The cluster time, in milliseconds, at which the cluster had this state.</param>
public sealed record BackupSnapshot(string Folder, long Index, long TimeMs)
{
    /// <summary>The manifest's name; null if the snapshot is still being written, or was abandoned.</summary>
    public string? Manifest { get; init; }

    /// <summary>All objects in the folder, with the manifest first.</summary>
    public IReadOnlyList<BackupObject> Objects { get; init; } = [];

    /// <summary>Whether the listing has the manifest, and as many parts as the manifest's name announces.</summary>
    public bool IsComplete { get; init; }

    /// <summary>The stored size of all objects. It is added up on each call.</summary>
    public long SizeBytes => Objects.Sum(item => item.SizeBytes);

    /// <summary>Chooses the folder for a new snapshot.</summary>
    public static BackupSnapshot Create(string clusterId, Random random, long index, long timeMs)
    {
        var folder = string.Create(
            CultureInfo.InvariantCulture, $"{clusterId}/snapshots/{index:D16}-{timeMs}-{random.Next()}/");
        return new BackupSnapshot(folder, index, timeMs);
    }

    /// <summary>Returns the snapshots, complete or not, in a sorted listing.</summary>
    internal static IEnumerable<BackupSnapshot> ParseAll(IEnumerable<BackupObject> listing) => listing
        .Where(item => VerifiedObjects.GetStem(item.Name) is not null)
        .GroupBy(item => item.Name[..(item.Name.LastIndexOf('/') + 1)])
        .Select(folder => Parse(folder.Key, [.. folder]))
        .OfType<BackupSnapshot>();

    /// <summary>Uploads one part and reads it back.</summary>
    /// <inheritdoc cref="VerifiedObjects.WriteVerifiedAsync" path="/exception"/>
    public Task<BackupObject> WritePartAsync(
        BackupLocation location, SnapshotChunk chunk, CancellationToken cancellationToken) =>
        location.WriteVerifiedAsync(GetPartStem(chunk.Number), chunk.ToByteArray(), cancellationToken);

    /// <summary>Uploads the manifest, and returns the complete snapshot.</summary>
    /// <inheritdoc cref="VerifiedObjects.WriteVerifiedAsync" path="/exception"/>
    public async Task<BackupSnapshot> WriteManifestAsync(
        BackupLocation location, IReadOnlyList<BackupObject> parts, CancellationToken cancellationToken)
    {
        var stem = GetManifestStem(parts.Count);
        var manifest = await location.WriteVerifiedAsync(stem, EncodeManifest(parts), cancellationToken);
        return this with { Manifest = manifest.Name, Objects = [manifest, .. parts], IsComplete = true };
    }

    /// <summary>Downloads the manifest, and returns the names of the parts in order.</summary>
    /// <inheritdoc cref="VerifiedObjects.ReadVerifiedAsync" path="/exception"/>
    public async Task<IReadOnlyList<string>> ReadPartNamesAsync(
        IBackupTarget target, CancellationToken cancellationToken)
    {
        // A repeated upload leaves several copies, and any intact one will do.
        var stem = VerifiedObjects.GetStem(Manifest!);
        foreach (var copy in Objects.Where(item => item.Name != Manifest && VerifiedObjects.GetStem(item.Name) == stem))
        {
            try
            {
                return await ReadManifestAsync(target, copy.Name, cancellationToken);
            }
            catch (DamagedObjectException)
            {
                // This is why the upload was repeated.
            }
        }

        return await ReadManifestAsync(target, Manifest!, cancellationToken);
    }

    /// <summary>Downloads, decodes and checks the parts in order.</summary>
    /// <inheritdoc cref="VerifiedObjects.ReadVerifiedAsync" path="/exception"/>
    internal async IAsyncEnumerable<SnapshotChunk> ReadChunksAsync(
        IBackupTarget target, [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        var parts = await ReadPartNamesAsync(target, cancellationToken);
        var validator = new BackupValidator(Index, parts.Count);
        await foreach (var (position, content) in target.ReadAllVerifiedAsync(parts, cancellationToken).Index())
        {
            yield return VerifiedObjects.Decode(parts[position], () => validator.ReadChunk(content));
        }
    }

    internal string GetPartStem(int number) => string.Create(CultureInfo.InvariantCulture, $"{Folder}part-{number:D6}");

    internal string GetManifestStem(int partCount) =>
        string.Create(CultureInfo.InvariantCulture, $"{Folder}manifest-{partCount}");

    internal byte[] EncodeManifest(IEnumerable<BackupObject> parts) =>
        Encoding.ASCII.GetBytes(string.Join('\n', parts.Select(part => part.Name[Folder.Length..])));

    private async Task<string[]> ReadManifestAsync(
        IBackupTarget target, string name, CancellationToken cancellationToken)
    {
        var content = await target.ReadVerifiedAsync(name, cancellationToken);
        var parts = Array.ConvertAll(Encoding.ASCII.GetString(content).Split('\n'), part => Folder + part);
        return parts.All(ObjectName.IsValid) ? parts : throw new DamagedObjectException(name, "lists an invalid name");
    }

    private static BackupSnapshot? Parse(string folder, List<BackupObject> objects)
    {
        if (folder.Split('/') is not [_, "snapshots", var id, ""]
            || NameFields.ParseNumbers(id.Split('-')) is not [var index, var timeMs, _]
            || !NameFields.IsTime(timeMs))
        {
            return null;
        }

        // A part can be there twice, if its upload was repeated.
        var partNumbers = new HashSet<long>();
        string? manifest = null;
        var partCount = 0L;
        foreach (var item in objects)
        {
            if (item.Name[folder.Length..].Split('-') is not [var kind, var text, ..]
                || NameFields.ParseNumbers([text]) is not [var number])
            {
                continue;
            }

            if (kind == "manifest")
            {
                manifest = item.Name;
                partCount = number;
            }
            else
            {
                partNumbers.Add(number);
            }
        }

        return new BackupSnapshot(folder, index, timeMs)
        {
            Manifest = manifest,
            Objects = objects,
            IsComplete = manifest is not null && partNumbers.Count == partCount,
        };
    }
}
