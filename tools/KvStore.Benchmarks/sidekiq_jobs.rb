# One round of the Sidekiq workload: 10 threads add jobs that do nothing, while a worker with 10 threads completes them.
# ScriptRound describes the arguments and the output. The worker is another process, which loads this file too.
require 'sidekiq'

THREADS = 10
IS_PRODUCER = __FILE__ == $PROGRAM_NAME
ENV.update('REDIS_URL' => "redis://127.0.0.1:#{ARGV[0]}", 'JOB_COUNT' => ARGV[1]) if IS_PRODUCER
JOB_COUNT = Integer(ENV.fetch('JOB_COUNT'))
COMPLETED = Queue.new

Redis.silence_deprecations = true if defined?(Redis) && Redis.respond_to?(:silence_deprecations=)
Sidekiq.configure_client { |config| config.redis = { size: THREADS } }
Sidekiq.configure_server { |config| config.logger.level = Logger::WARN }

class Mail
  include Sidekiq::Job

  def perform(_address) = COMPLETED << true
end

def now = Process.clock_gettime(Process::CLOCK_MONOTONIC)

# Reports the first job, which shows that the worker has started, and then the last.
def report_progress
  progress = IO.new(3, 'w').tap { |pipe| pipe.sync = true }
  [1, JOB_COUNT].each do |count|
    count.times { COMPLETED.pop }
    progress.puts
  end
end

def produce
  queue = "bench#{Process.pid}"
  progress, progress_writer = IO.pipe
  command = ['sidekiq', '--require', File.expand_path(__FILE__), '--queue', queue, '--concurrency', THREADS.to_s]
  IO.popen(command, 'w', out: :err, 3 => progress_writer) do
    progress_writer.close
    Mail.set(queue: queue).perform_async('first@example.com')
    progress.readline

    start = now
    threads = (1..JOB_COUNT).group_by { |job| job % THREADS }.values.map do |jobs|
      Thread.new { jobs.map { |job| add(queue, job) } }
    end
    latencies = threads.flat_map(&:value)
    progress.readline
    print [now - start, *latencies].map { |figure| format('%.4f', figure) }.join(' ')
  end
end

def add(queue, job)
  start = now
  Mail.set(queue: queue).perform_async("user#{job}@example.com")
  1000 * (now - start)
end

if IS_PRODUCER
  produce
else
  Thread.new { report_progress }

  # The pipe closes even if the producer is killed, so the worker never outlives it.
  Thread.new do
    $stdin.read
    exit!(0)
  end
end
