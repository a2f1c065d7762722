namespace KvStore.Storage;

/// <summary>
/// The decoded metadata of the collections that a <see cref="Transaction"/> has used lately, so that the commands of a
/// script or a <c>MULTI</c> block do not each decode it again. A mutable structure.
/// </summary>
/// <remarks>
/// Nothing invalidates it. An object is reused only if it encodes to the very bytes that are to be decoded, so it does
/// not matter what earlier commands did to it, or whether they failed.
/// </remarks>
internal struct MetadataCache
{
    private const int SlotCount = 64;
    private const int MaxEncodedBytes = 128;

    private (CollectionMetadata? Metadata, long Command)[]? _slots; // Null until a transaction has several commands.
    private long _command;
    private bool _hasCommand;

    /// <summary>Lets go of the objects of the previous transaction, for later ones to reuse.</summary>
    public void BeginTransaction()
    {
        _command++;
        _hasCommand = false;
    }

    /// <summary>Lets go of the objects of the previous command, for later ones to reuse.</summary>
    public void BeginCommand()
    {
        if (_hasCommand)
        {
            _slots ??= new (CollectionMetadata?, long)[SlotCount];
        }

        _command++;
        _hasCommand = true;
    }

    /// <summary>Decodes metadata that the caller may modify. One command never gets the same object twice.</summary>
    public readonly CollectionMetadata Decode(ReadOnlySpan<byte> encoded)
    {
        if (_slots is null
            || encoded.Length > MaxEncodedBytes
            || CollectionMetadata.ReadId(encoded) is not [.., var last])
        {
            return CollectionMetadata.Parser.ParseFrom(encoded);
        }

        ref var slot = ref _slots[last % SlotCount]; // That byte is random.
        var metadata = slot.Command < _command && slot.Metadata is { } cached && EncodesTo(cached, encoded)
            ? cached
            : CollectionMetadata.Parser.ParseFrom(encoded);
        slot = (metadata, _command);
        return metadata;
    }

    private static bool EncodesTo(CollectionMetadata metadata, ReadOnlySpan<byte> encoded)
    {
        if (!metadata.Id.Span.SequenceEqual(CollectionMetadata.ReadId(encoded))
            || metadata.CalculateSize() != encoded.Length)
        {
            return false;
        }

        Span<byte> bytes = stackalloc byte[encoded.Length];
        metadata.WriteTo(bytes);
        return encoded.SequenceEqual(bytes);
    }
}
