namespace KvStore.Search;

/// <summary>How a field is indexed. Clients see each member's name in upper case.</summary>
internal enum FieldType
{
    Text,
    Tag,
    Numeric,

    /// <summary>A point, which is indexed as the number that is its geohash.</summary>
    Geo,
    Vector,
}
