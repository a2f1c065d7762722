namespace KvStore.Storage;

/// <summary>A link in the list of the unapplied entries that change one tree, from the newest to the oldest.</summary>
internal abstract class Change(Change? older)
{
    /// <summary>The previous change. The list is cut behind the latest applied one.</summary>
    public volatile Change? Older = older;

    /// <summary>The entry that makes the change.</summary>
    public abstract UnappliedEntry Owner { get; }
}

/// <summary>An entry's change to the elements of one collection.</summary>
internal sealed class CollectionChange(UnappliedEntry owner, Change? older) : Change(older)
{
    public override UnappliedEntry Owner => owner;
}
