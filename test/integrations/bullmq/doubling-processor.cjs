// A sandboxed processor, which BullMQ runs in a child process.
module.exports = async (job) => {
  await job.updateProgress(50);
  await job.log('doubling');
  return { doubled: job.data.n * 2, pid: process.pid };
};
