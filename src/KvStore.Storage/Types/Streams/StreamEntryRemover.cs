namespace KvStore.Storage;

/// <summary>Deletes stream entries according to a <see cref="StreamDeletePolicy"/>.</summary>
public sealed class StreamEntryRemover(RedisStream stream, StreamDeletePolicy policy)
{
    private const long NotFound = -1;
    private const long Deleted = 1;
    private const long StillReferenced = 2;

    private readonly List<ConsumerGroup> _groups =
        policy == StreamDeletePolicy.KeepReferences ? [] : [.. ConsumerGroup.GetAll(stream)];

    /// <summary>Whether any group must be consulted about each entry.</summary>
    public bool ChecksGroups => _groups.Count > 0;

    /// <summary>An ID above which the policy keeps every entry, because some group has yet to read it.</summary>
    public StreamId MaxRemovableId => policy == StreamDeletePolicy.AcknowledgedOnly && _groups.Count > 0
        ? _groups.Min(group => group.LastDeliveredId)
        : StreamId.Max;

    /// <summary>Returns whether the policy keeps an entry because a group has yet to read or acknowledge it.</summary>
    public bool IsStillReferenced(StreamId id) =>
        policy == StreamDeletePolicy.AcknowledgedOnly
        && _groups.Exists(group => id > group.LastDeliveredId || group.Pending.Find(id) is not null);

    /// <summary>Removes an entry from all pending entries lists, if the policy asks for that.</summary>
    public void RemoveReferences(StreamId id)
    {
        if (policy == StreamDeletePolicy.DeleteReferences)
        {
            _groups.ForEach(group => group.Pending.Remove(id));
        }
    }

    /// <summary>Deletes an entry if the policy allows it.</summary>
    /// <returns>The status code of <c>XDELEX</c>: 1 if deleted, 2 if still referenced, or -1 if not found.</returns>
    public long Remove(StreamId id)
    {
        if (IsStillReferenced(id))
        {
            return StillReferenced;
        }

        RemoveReferences(id);
        return stream.Remove(id) ? Deleted : NotFound;
    }
}
