namespace KvStore.Storage;

/// <summary>A link in the list of the unapplied entries that change one tree, from the newest to the oldest.</summary>
internal class Change
{
    private volatile Change? _older;

    /// <param name="owner">The entry, or null if this object is the entry.</param>
    public Change(UnappliedEntry? owner, Change? older)
    {
        Owner = owner ?? (UnappliedEntry)this;
        _older = older;
    }

    public UnappliedEntry Owner { get; }

    /// <summary>The previous change. The list is cut behind the latest applied one.</summary>
    public Change? Older
    {
        get => _older;
        set => _older = value;
    }
}
