namespace KvStore.Storage;

/// <summary>See <see cref="Transaction.SideEffects"/>.</summary>
public interface ISideEffects
{
    /// <summary>Carries the effects out. It can be called on the replication loop, so it must be quick.</summary>
    void Apply();
}
