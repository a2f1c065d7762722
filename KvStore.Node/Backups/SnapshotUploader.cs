using KvStore.Backup;
using KvStore.Node.Runtime;

namespace KvStore.Node.Backups;

/// <summary>Streams snapshots to the target and reads them back, slowly enough that clients do not notice.</summary>
internal sealed class SnapshotUploader(BackupContext context)
{
    private const int MaxAttemptsPerObject = 4;

    // What one core needs to download and hash a byte, which cannot be timed apart from the wait for the network.
    private const double TransferSecondsPerByte = 1.0 / (500 << 20);

    /// <summary>Writes a snapshot that includes all entries that are committed now.</summary>
    /// <param name="abandoned">After a failure, receives the names of the parts that were written.</param>
    public async Task<BackupSnapshot> WriteAsync(Queue<string> abandoned, CancellationToken cancellationToken)
    {
        // A leader that has been replaced without noticing would store an old state under the current time.
        var commitIndex = await context.ConfirmCommitIndexAsync(cancellationToken);
        while (context.Status.AppliedIndex < commitIndex)
        {
            await context.DelayAsync(context.Options.ArchiveInterval / 10, cancellationToken);
            commitIndex = await context.QueryAsync(replica => replica.Store.State.GetApplyTarget(commitIndex));
        }

        var location = context.Location;
        var parts = new List<BackupObject>();
        BackupSnapshot? snapshot = null;
        try
        {
            var partBytes = context.Options.GetPartBytes(context.Replica.Quota.Status.UsedBytes);
            using var reader = await context.QueryAsync(replica => replica.Views.OpenAppliedBackup(partBytes));
            while (true)
            {
                var startedAt = context.Time.GetTimestamp();
                var chunk = reader.ReadChunk();
                snapshot ??= BackupSnapshot.Create(location.ClusterId, location.Random, chunk.Index, chunk.TimeMs);

                // The first attempt compresses and hashes the part before it returns its task.
                var upload = RetryAsync(
                    () => snapshot.WritePartAsync(location, chunk, cancellationToken), cancellationToken);
                var workTime = context.Time.GetElapsedTime(startedAt);
                parts.Add(await upload);
                if (chunk.IsLast)
                {
                    break;
                }

                await RestAsync(workTime, 2 * parts[^1].SizeBytes, cancellationToken);
            }
        }
        catch
        {
            parts.ForEach(part => abandoned.Enqueue(part.Name));
            throw;
        }

        // From here on the parts must stay, because an upload that seems to fail can still take effect.
        return await RetryAsync(
            () => snapshot.WriteManifestAsync(location, parts, cancellationToken), cancellationToken);
    }

    /// <summary>Downloads a whole snapshot and checks its hashes.</summary>
    /// <exception cref="DamagedObjectException">The snapshot is damaged.</exception>
    public async Task VerifyAsync(BackupSnapshot snapshot, CancellationToken cancellationToken)
    {
        var target = context.Location.Target;
        foreach (var part in await snapshot.ReadPartNamesAsync(target, cancellationToken))
        {
            var stored = await target.GetIntactAsync(part, cancellationToken);
            await RestAsync(TimeSpan.Zero, stored.Length, cancellationToken);
        }
    }

    // One failed request must not discard hours of work.
    private async Task<T> RetryAsync<T>(Func<Task<T>> write, CancellationToken cancellationToken)
    {
        for (var attempt = 1; ; attempt++)
        {
            try
            {
                return await write();
            }
            catch (IOException e) when (attempt < MaxAttemptsPerObject)
            {
                context.OnFailure(e);
                await context.DelayAsync(context.GetRetryDelay(attempt), cancellationToken);
            }
        }
    }

    private Task RestAsync(TimeSpan workTime, long transferredBytes, CancellationToken cancellationToken)
    {
        var cost = workTime + TimeSpan.FromSeconds(transferredBytes * TransferSecondsPerByte);
        return context.DelayAsync(context.Replica.Pacer.TakeRest(BackgroundWork.Backup, cost), cancellationToken);
    }
}
