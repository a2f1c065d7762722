namespace KvStore.Storage;

/// <summary>A command has used a key of another shard, to which its client should be sent.</summary>
public sealed class SlotMovedException(int slot, string owner)
    : ExecutionAbortedException($"ERR A key is in slot {slot}, which belongs to {owner}. Nothing was changed.")
{
    /// <summary>The key's hash slot.</summary>
    public int Slot => slot;

    /// <summary>The name of the shard that owns it, as far as this one knows.</summary>
    public string Owner => owner;
}
