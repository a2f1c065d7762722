namespace KvStore.Storage;

/// <summary>Leads from a row to its <see cref="ValueKind"/>. A missing key counts as a string.</summary>
public static class ValueKindExtensions
{
    extension(in ReadResult row)
    {
        /// <summary>The kind of the key's value.</summary>
        public ValueKind Kind => ValueKind.Of(row.Type);
    }

    extension(in KeyHeader header)
    {
        /// <summary>The kind of the key's value.</summary>
        public ValueKind Kind => ValueKind.Of(header.Summary.Type!.Value);
    }

    extension(in StateRow row)
    {
        /// <summary>The kind of the key's value.</summary>
        public ValueKind Kind => ValueKind.Of(row.Type);
    }
}
