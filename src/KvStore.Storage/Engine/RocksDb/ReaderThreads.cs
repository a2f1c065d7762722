using System.Runtime.ExceptionServices;

namespace KvStore.Storage;

/// <summary>
/// Threads that help a command with its disk reads, because an SSD serves many reads in the time of one. They start
/// when they are first needed. The thread pool adds threads too slowly when its own are blocked. Thread-safe.
/// </summary>
internal static class ReaderThreads
{
    private const int ThreadCount = 8;

    private static readonly ConcurrentQueue<Action> Requests = new();

    // Counts the requests. SemaphoreSlim would spin before each wait.
    private static readonly Lazy<Semaphore> Signal = new(Start);

    /// <summary>Runs an action for each number below a count, on this thread and on those that are free.</summary>
    /// <remarks>It returns once all have ended, and then throws the exception of any that has failed.</remarks>
    public static void For(int count, Action<int> action)
    {
        var (next, remaining) = (0, count);
        var done = new TaskCompletionSource();
        Exception? failure = null;
        for (var i = 1; i < count && Requests.Count < ThreadCount; i++)
        {
            Requests.Enqueue(Run);
            Signal.Value.Release();
        }

        Run();
        done.Task.Wait();
        if (failure is not null)
        {
            ExceptionDispatchInfo.Throw(failure);
        }

        void Run()
        {
            for (int number; (number = Interlocked.Increment(ref next) - 1) < count;)
            {
                try
                {
                    action(number);
                }
                catch (Exception e)
                {
                    failure = e;
                }

                if (Interlocked.Decrement(ref remaining) == 0)
                {
                    done.SetResult();
                }
            }
        }
    }

    // A method of its own, so that a waiting thread does not keep the values of its last request alive.
    private static void RunNext()
    {
        if (Requests.TryDequeue(out var request))
        {
            request();
        }
    }

    private static Semaphore Start()
    {
        var signal = new Semaphore(initialCount: 0, int.MaxValue);
        for (var i = 0; i < ThreadCount; i++)
        {
            new Thread(Serve) { Name = "Disk reader", IsBackground = true }.UnsafeStart();
        }

        return signal;

        void Serve()
        {
            while (signal.WaitOne())
            {
                RunNext();
            }
        }
    }
}
