namespace KvStore.Node.Redis;

/// <summary>
/// The denials in one run of a script or a transaction. They reach the log only if that run is the last.
/// </summary>
/// <param name="clientInfo">The client, in the format of <c>CLIENT LIST</c>.</param>
internal sealed class PendingDenials(AclLog log, string userName, string clientInfo)
{
    // Oldest first. The log would not retain any more than this does.
    private readonly OrderedDictionary<(string Reason, string Context, string Subject), int> _counts = [];

    /// <summary>Records a denial. See <see cref="AclLog.Add"/> for the parameters.</summary>
    public void Add(string reason, string context, string subject)
    {
        _counts.Remove((reason, context, subject), out var count);
        _counts.Add((reason, context, subject), count + 1);
        if (_counts.Count > AclLog.MaxEntries)
        {
            _counts.RemoveAt(0);
        }
    }

    /// <summary>Adds the denials to the log.</summary>
    public void Apply()
    {
        foreach (var ((reason, context, subject), count) in _counts)
        {
            log.Add(reason, context, subject, userName, clientInfo, count);
        }
    }
}
