namespace KvStore.Storage;

/// <summary>
/// The collections in which a search index has its rows. They are apart so that a write, which reads only
/// <see cref="Documents"/>, does not make the cache update the others. The number is the last byte of the ID.
/// </summary>
public enum IndexTree
{
    /// <summary>One row for each key, which lists the key's rows in the other trees.</summary>
    Documents = 0,

    /// <summary>The rows that lead from a value to the keys that have it.</summary>
    Postings = 1,

    /// <summary>The keys' vectors.</summary>
    Vectors = 2,

    /// <summary>How far the index has been built, while it is.</summary>
    Progress = 3,
}
