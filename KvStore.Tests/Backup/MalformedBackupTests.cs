using System.Buffers.Binary;
using Google.Protobuf;
using KvStore.Backup;
using KvStore.Storage;
using KvStore.Tests.Simulation;
using KvStore.Tests.Storage;

namespace KvStore.Tests.Backup;

/// <summary>Tests objects whose hash is right, but whose content no node would write.</summary>
public sealed class MalformedBackupTests
{
    private static readonly Dictionary<string, Func<SampleBackup, MemoryBackupTarget>> DamagedObjects = new()
    {
        ["a negative length"] = backup => backup.Write(changeStored: (_, stored) => WithLength(stored, -1)),
        ["a huge length"] = backup => backup.Write(changeStored: (_, stored) => WithLength(stored, int.MaxValue)),
        ["a part that is not a chunk"] = backup => backup.Write((position, bytes) => position == 0 ? [0xFF] : bytes),
        ["a manifest with a path"] = backup => backup.Write(
            (position, bytes) => position == backup.Chunks.Count ? [.. "../"u8, .. bytes] : bytes),
        ["a segment that is not a batch"] = backup => backup.Write(
            (position, bytes) => position > backup.Chunks.Count ? [0xFF] : bytes),
        ["a missing chunk"] = Change(backup => backup.Chunks.RemoveAt(1)),
        ["a snapshot that ends early"] = Change(backup => backup.Chunks.RemoveAt(backup.Chunks.Count - 1)),
        ["a chunk of another index"] = Change(backup => backup.Chunks[^1].Index++),
        ["a term without its index"] = Change(backup => backup.Chunks[0].Terms.Add(2)),
        ["a truncated row"] = Change(backup => backup.Chunks[^1].RawBlocks.Add(ByteString.CopyFrom(9, 0, 0, 0))),
        ["a row with a negative index"] = AddFirstRow(index: -1),
        ["a row from a later entry"] = AddFirstRow(index: 1_000),
        ["a deleted row"] = AddFirstRow(index: 1, expiresAtMs: long.MinValue),
        ["repeated rows"] = Change(backup => backup.Chunks[^1].RawBlocks.Add(backup.Chunks[^1].RawBlocks[^1])),
        ["an entry of an unknown type"] = Change(backup => backup.Log.Entries[0].Type = (DataType)99),
        ["an entry beyond the calendar"] = Change(backup => backup.Log.Entries[0].TimeMs = long.MaxValue),
        ["a truncated summary"] = Change(backup => backup.Log.Entries[0].Replaced = ByteString.CopyFrom(0x81)),
    };

    private static readonly Dictionary<string, Func<SampleBackup, MemoryBackupTarget>> BrokenSequences = new()
    {
        ["a term that decreases"] = Change(backup => backup.Log.Entries[0].Term = 2),
        ["a fragment of another write"] = Change(backup => backup.Log.Entries[^1].Fragment.FirstIndex++),
        ["a hole between fragments"] = Change(backup => backup.Log.Entries[^2].Fragment.Data = ByteString.Empty),
    };

    public static TheoryData<string> DamagedObjectNames => [.. DamagedObjects.Keys];

    public static TheoryData<string> BrokenSequenceNames => [.. BrokenSequences.Keys];

    [Theory]
    [MemberData(nameof(DamagedObjectNames))]
    public async Task A_malformed_object_counts_as_damaged(string problem)
    {
        var target = DamagedObjects[problem](SampleBackup.Create());
        var history = await BackupHistory.LoadAsync(target, SampleBackup.ClusterId, TestRun.Token);

        Assert.NotEmpty((await BackupVerifier.VerifyAsync(target, history, progress: null, TestRun.Token)).Damaged);
        await Assert.ThrowsAsync<BackupException>(() => RestoreAsync(target));
    }

    [Theory]
    [MemberData(nameof(BrokenSequenceNames))]
    public async Task A_restore_stops_at_an_entry_that_cannot_follow_the_one_before(string problem)
    {
        var target = BrokenSequences[problem](SampleBackup.Create());

        var exception = await Assert.ThrowsAsync<StorageException>(() => RestoreAsync(target));

        Assert.Contains("Restore to index", exception.Message, StringComparison.Ordinal);
        var advisedIndex = long.Parse(exception.Message.Split(' ')[^1].TrimEnd('.'), CultureInfo.InvariantCulture);
        await RestoreAsync(target, advisedIndex);
    }

    private static Func<SampleBackup, MemoryBackupTarget> Change(Action<SampleBackup> change) => backup =>
    {
        change(backup);
        return backup.Write();
    };

    private static Func<SampleBackup, MemoryBackupTarget> AddFirstRow(long index, long expiresAtMs = 0) =>
        Change(backup => backup.Chunks[0].RawBlocks.Insert(0, Handmade.Block("\u0001", [], index, expiresAtMs)));

    private static byte[] WithLength(byte[] stored, int length)
    {
        BinaryPrimitives.WriteInt32LittleEndian(stored.AsSpan(1), length);
        return stored;
    }

    private static async Task RestoreAsync(MemoryBackupTarget target, long? index = null)
    {
        using var store = NodeStore.Open(new MemoryEngine(new MemoryDisk()), nodeId: null, new Random(1));
        await new BackupRestorer(target, new RestorePoint(Index: index), store).RunAsync(default);
    }
}
