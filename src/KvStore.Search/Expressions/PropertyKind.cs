namespace KvStore.Search;

/// <summary>What a <see cref="PropertyValue"/> is.</summary>
internal enum PropertyKind
{
    /// <summary>The document lacks the field. A reply leaves it out, and only <c>exists</c> can look at it.</summary>
    Missing,

    /// <summary>JSON's null, or the result of a function that has none for its arguments.</summary>
    Null,

    Number,

    Text,

    List,
}
