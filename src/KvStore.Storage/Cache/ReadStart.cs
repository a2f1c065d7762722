namespace KvStore.Storage;

/// <summary>When a reader of trees began, and in which view.</summary>
/// <param name="Sequence">The <see cref="KeyChangeTracker.Sequence"/> from before it read any key or index.</param>
/// <param name="IncludesHidden">Whether it reads the log tail.</param>
internal readonly record struct ReadStart(long Sequence, bool IncludesHidden);
