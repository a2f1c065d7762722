namespace KvStore.Search;

/// <summary>
/// The first byte of the name of a posting, which says what follows. Every name ends with the document's key, so the
/// postings of one value are in key order. The numbers are stored, and must never change.
/// </summary>
/// <remarks>A <i>term</i> is escaped and ends with a zero. A <i>number</i> takes 8 bytes that sort like it.</remarks>
internal enum Section : byte
{
    /// <summary>Nothing more. Each indexed document has one, whose value is its <see cref="Summary"/>.</summary>
    Documents = 0,

    /// <summary>The field and a term. The value is the <see cref="Summary"/>.</summary>
    Tags = 1,

    /// <summary>The field and its only number. The value is the <see cref="Summary"/>.</summary>
    Numbers = 2,

    /// <summary>Like <see cref="Numbers"/> for a field with several, where a range can list a document twice.</summary>
    SeveralNumbers = 3,

    /// <summary>A field that the document lacks.</summary>
    Missing = 4,

    /// <summary>A sortable text or tag field, and as a term what <c>SORTBY</c> compares.</summary>
    Order = 5,

    /// <summary>Such a field whose value is too long for <see cref="Order"/>.</summary>
    Unordered = 6,

    /// <summary>A term. The value has its <see cref="Occurrences"/> in all text fields.</summary>
    Words = 7,

    /// <summary>Like <see cref="Words"/>, for the words that have this stem and differ from it.</summary>
    Stems = 8,

    /// <summary>Nothing more. The value is the number of the document's words, if it has any.</summary>
    Lengths = 9,

    /// <summary>The time at which the key or its next field expires, in 8 bytes.</summary>
    Expiries = 10,

    /// <summary>Nothing more. The value says why the document is not indexed.</summary>
    Failures = 11,

    /// <summary>Like <see cref="Tags"/>, and then the only number of the <see cref="IndexSchema.TagOrder"/>.</summary>
    TagsByNumber = 12,
}
