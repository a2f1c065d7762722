namespace KvStore.Storage.Types;

/// <summary>What becomes of an entry's places in groups when it is deleted.</summary>
internal enum StreamDeletePolicy
{
    /// <summary>Who was given it still has to acknowledge it.</summary>
    KeepReferences,

    /// <summary>Nobody has to any more.</summary>
    DeleteReferences,

    /// <summary>It stays as long as a group has yet to read it, or a consumer to acknowledge it.</summary>
    AcknowledgedOnly,
}

/// <summary>Deletes entries of a stream, with a look at its groups.</summary>
internal sealed class StreamEntryRemover(RedisStream stream, StreamDeletePolicy policy)
{
    private readonly List<ConsumerGroup> _groups = policy == StreamDeletePolicy.KeepReferences
        ? []
        : [.. ConsumerGroup.GetAll(stream)];

    /// <summary>Whether somebody needs the entry, and so it stays.</summary>
    public bool IsStillReferenced(StreamId id) => policy == StreamDeletePolicy.AcknowledgedOnly
        && _groups.Exists(group => id > group.LastDeliveredId || group.FindPending(id) is not null);

    /// <summary>Has the consumers forget an entry that goes, if they are to.</summary>
    public void RemoveReferences(StreamId id)
    {
        if (policy == StreamDeletePolicy.DeleteReferences)
        {
            _groups.ForEach(group => group.Acknowledge(id));
        }
    }

    /// <returns>1 when it is gone, 2 when somebody needs it, and -1 when it was not there: as Redis says it.</returns>
    public long Remove(StreamId id)
    {
        if (IsStillReferenced(id))
        {
            return 2;
        }

        RemoveReferences(id);
        return stream.Remove(id) ? 1 : -1;
    }
}
