namespace KvStore.Storage.Types;

/// <summary>What becomes of an entry's places in groups when it is deleted.</summary>
internal enum GivenPolicy
{
    /// <summary>Who was given it still has to acknowledge it.</summary>
    Keep,

    /// <summary>Nobody has to any more.</summary>
    Forget,

    /// <summary>It stays as long as a group has yet to read it, or a consumer to acknowledge it.</summary>
    Await,
}

/// <summary>Deletes entries of a stream, with a look at its groups.</summary>
internal sealed class EntryRemoval(EntryStream stream, GivenPolicy policy)
{
    private readonly List<ConsumerGroup> _groups = policy == GivenPolicy.Keep ? [] : [.. ConsumerGroup.All(stream)];

    /// <summary>Whether somebody needs the entry, and so it stays.</summary>
    public bool IsAwaited(StreamId id) => policy == GivenPolicy.Await
        && _groups.Exists(group => id > group.LastId || group.GetGiven(id) is not null);

    /// <summary>Has the consumers forget an entry that goes, if they are to.</summary>
    public void Forget(StreamId id)
    {
        if (policy == GivenPolicy.Forget)
        {
            _groups.ForEach(group => group.Acknowledge(id));
        }
    }

    /// <returns>1 when it is gone, 2 when somebody needs it, and -1 when it was not there: as Redis says it.</returns>
    public long Remove(StreamId id)
    {
        if (IsAwaited(id))
        {
            return 2;
        }

        Forget(id);
        return stream.Remove(id) ? 1 : -1;
    }
}
