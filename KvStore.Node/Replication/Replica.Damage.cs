namespace KvStore.Node.Replication;

/// <content>The reaction to a damaged store (Rule 20 in docs/replication.md).</content>
internal sealed partial class Replica
{
    private string? _damage;

    /// <summary>What was first found to be wrong with the store; null if nothing was. Thread-safe.</summary>
    public string? Damage => Volatile.Read(ref _damage);

    /// <summary>
    /// Reports that the store's contents cannot be trusted. The node gives up leadership, and rebuilds its store from
    /// the others once a quorum of healthy voters remains without it. Later reports are ignored. Thread-safe.
    /// </summary>
    /// <param name="reason">What is wrong, as a sentence for the operator.</param>
    public void ReportDamage(string reason)
    {
        if (Interlocked.CompareExchange(ref _damage, reason, null) is null)
        {
            _output.Wake();
        }
    }
}
