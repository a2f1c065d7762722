namespace KvStore.Storage;

/// <summary>A write that <see cref="WriteSorter"/> can order.</summary>
internal interface IKeyed
{
    ReadOnlyMemory<byte> Key { get; }
}
